"""The messages that the operator reads."""

from typing import Any, NoReturn


class Refusal(Exception):
    """The run must not go on, for the reasons in the report."""


class Report:
    def __init__(self) -> None:
        self.problems: list[str] = []
        self.warnings: list[str] = []
        self.changes: list[str] = []
        self.secrets: list[str] = []

    def command(self, label: str, arguments: list[str]) -> dict[str, Any]:
        """Lists a roost command among the changes, and returns it as a step of the plan."""
        self.changes.append(label)
        return {"label": label, "arguments": arguments}

    def refuse(self, problem: str) -> None:
        """Adds a reason to refuse the run. It may quote another program, so secrets are removed from it."""
        for secret in filter(None, self.secrets):
            problem = problem.replace(secret, "(hidden)")
        problem = " ".join(problem.split())
        if problem not in self.problems:
            self.problems.append(problem)

    def stop(self, problem: str) -> NoReturn:
        self.refuse(problem)
        raise Refusal

    def stop_if_refused(self) -> None:
        if self.problems:
            raise Refusal
