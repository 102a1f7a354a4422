// The views of the console, in navigation order. A view is a module `views/<name>.js` that exports `open(root, path)`, which renders
// into the element and returns a cleanup function. A view's texts are in base/texts/console.toml, under `<name>.…`.

export const VIEWS = ["overview", "replication", "topics", "groups", "transactions", "brokers", "security", "balance"];
