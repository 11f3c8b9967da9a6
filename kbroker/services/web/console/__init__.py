"""The web console: static files for the browser, and the calls that they make.

Each call is a function whose signature `control.schema.Operation` checks. It reaches Kafka only
through `kbroker.client`, and a registry only through its REST API. The server keeps no state
between calls.

The content security policy allows only the console's own files, and records, names and client ids
are never parsed as HTML. The browser keeps the token in local storage. The address bar holds the
page, its filter and its start, but not the token; a browser that lacks it asks for it.

Each limit on rows, bytes and time is a constant in the module or script that applies it.
"""
