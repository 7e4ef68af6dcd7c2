"""Prints what the Python client in the current folder offers, one line for each thing."""

import inspect
import sys

sys.path.insert(0, ".")
import tally_sdk

# Attributes are set by constructors, so only an instance has them.
INSTANCES = [tally_sdk.Refused({"code": ""}), tally_sdk.OutcomeUnknown("", "", "")]


def describe(name, function):
    print(name)
    signature = inspect.signature(function)
    required = [p.name for p in signature.parameters.values() if p.default is p.empty]
    print(name, "requires", required)
    print(name, "returns", signature.return_annotation)
    for position, p in enumerate(signature.parameters.values()):
        if p.kind in (p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY):
            print(name, "takes the keyword", p.name)
        if p.kind is not p.KEYWORD_ONLY:
            print(name, "takes", "*" * (p.kind is p.VAR_POSITIONAL) + p.name, "at position", position)
        if p.default is not p.empty:
            print(name, "has the default", repr(p.default), "for", p.name)


for name in tally_sdk.__all__:
    exported = getattr(tally_sdk, name)
    print(name)
    for base in exported.__mro__[1:]:
        print(name, "inherits from", base.__name__)
    for member in vars(exported):
        if not member.startswith("_") or (name, member) == ("Client", "__init__"):
            describe(f"{name}.{member}", getattr(exported, member))

for instance in INSTANCES:
    for attribute in vars(instance):
        print(f"{type(instance).__name__}.{attribute}")
