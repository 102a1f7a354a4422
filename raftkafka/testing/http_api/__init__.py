"""The test API over HTTP, for other languages. `raftkafka cluster disposable --api` serves it; docs/testing/http-api.md is its manual.

Read `operations` first, which maps each route to a method of `Cluster`. `schemas` validates arguments, `openapi` describes the routes,
`app` handles requests, and `disposable` runs the cluster and the server until the parent process exits.
"""
