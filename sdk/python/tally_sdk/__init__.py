"""The Python client of Tally, a replicated store for counters."""

from ._async_client import AsyncClient
from ._client import Client
from ._errors import EndpointError, OutcomeUnknown, Refused, TallyError

__all__ = ["AsyncClient", "Client", "EndpointError", "OutcomeUnknown", "Refused", "TallyError"]
