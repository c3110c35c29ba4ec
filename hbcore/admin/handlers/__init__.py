"""The implementations of the requests in `hbcore.api.requests`, in modules of the same names.

Each module registers its functions with the dispatchers in `hbcore.admin.dispatch`, and is imported when one of its
requests is first handled. A handler neither prints nor prompts; it raises `ControlError` to refuse a request.
"""
