"""Formulas that are Z3 terms in the proof and plain Python values in a concrete run, so both read one definition."""

from collections.abc import Callable
from functools import cache, partial
from typing import Any

import z3

Term = Any
Function = Callable[..., Term]

# The name of a quantified variable or of a step's parameter gives its sort. Any other name is an integer.
SORTS = {
    "Node": "n",
    "Message": "m a b",
    "Lock": "c d",
    "Group": "q r",
    "State": "copy",
    "Bool": "is_marked has_honest_peer",
}
SORT_OF = {name: sort for sort, names in SORTS.items() for name in names.split()}


def variables(function: Function) -> list[tuple[str, str]]:
    """The name and the sort of each parameter."""
    code = function.__code__
    return [(name, SORT_OF.get(name, "Int")) for name in code.co_varnames[: code.co_argcount]]


def both(*terms: Term) -> Term:
    return all(terms) if all(isinstance(term, bool) for term in terms) else z3.And(*terms)


def either(*terms: Term) -> Term:
    return any(terms) if all(isinstance(term, bool) for term in terms) else z3.Or(*terms)


def no(term: Term) -> Term:
    return not term if isinstance(term, bool) else z3.Not(term)


def implies(premise: Term, conclusion: Term) -> Term:
    return either(no(premise), conclusion)


def choose(condition: Term, then: Term, otherwise: Term) -> Term:
    if isinstance(condition, bool):
        return then if condition else otherwise
    return z3.If(condition, then, otherwise)


def higher(one: Term, other: Term) -> Term:
    return choose(one > other, one, other)


def lower(one: Term, other: Term) -> Term:
    return choose(one < other, one, other)


class Table:
    """A concrete function whose changes are looked up. A chain of closures would be too slow for long traces."""

    def __init__(self, default: Function, rows: dict[Term, tuple[Term, dict[Term, Term]]] | None = None) -> None:
        # By first argument: the value or function of the others, and its exceptions by second argument.
        self.default, self.rows = default, rows or {}

    def __call__(self, *arguments: Term) -> Term:
        if arguments[0] not in self.rows:
            return self.default(*arguments)
        row, exceptions = self.rows[arguments[0]]
        if arguments[1:] in exceptions:
            return exceptions[arguments[1:]]
        return row(*arguments[1:]) if callable(row) else row

    def put(self, key: tuple[Term, ...], new: Term) -> Table:
        if len(key) == 1:
            return Table(self.default, self.rows | {key[0]: (cache(new) if callable(new) else new, {})})
        row, exceptions = self.rows.get(key[0]) or (partial(self.default, key[0]), {})
        return Table(self.default, self.rows | {key[0]: (row, exceptions | {key[1:]: new})})


def put(old: Function, key: tuple[Term, ...], new: Term) -> Function:
    """The function that differs from `old` where its arguments begin with `key`. A callable `new` gets the others."""
    if isinstance(old, Table):
        return old.put(key, new)

    def updated(*arguments: Term) -> Term:
        is_meant = both(*(argument == part for argument, part in zip(arguments, key, strict=False)))
        return choose(is_meant, new(*arguments[len(key) :]) if callable(new) else new, old(*arguments))

    return updated
