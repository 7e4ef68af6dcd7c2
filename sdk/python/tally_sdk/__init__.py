"""The Python client of Tally, a replicated store for counters."""

from ._client import Client
from ._errors import EndpointError, OutcomeUnknown, Refused, TallyError

__all__ = ["Client", "EndpointError", "OutcomeUnknown", "Refused", "TallyError"]
