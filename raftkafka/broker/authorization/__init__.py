"""Which right each request asks for. With an authorizer every request passes here before its handler, and its answer on the way back.

A *judge* looks at a request for one client. It refuses the whole (`ApiError`), or takes out of it what the client has no right to; that is
answered by the `refuse` of the API's own handler, and the answers are joined. What the client may not know is taken out of the answer.

Invariants
- An API without a judge is for nodes only: what is forgotten here is closed, not open.
- Rights are looked at before anything is looked up: who may not DESCRIBE a topic gets the same answer whether it exists or not.

Source: Apache Kafka 4.3.1's KafkaApis and ControllerApis.
"""
