CREATE TABLE orders (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    customer text NOT NULL
);

CREATE TABLE outbox (
    position bigserial PRIMARY KEY,
    key text NOT NULL,
    event text NOT NULL
);
