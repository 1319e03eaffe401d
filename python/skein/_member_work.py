"""Runs a remote member's functions for the actions and gathers of one connection, as long as that connection's lease allows."""

import asyncio
import json
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from typing import Any, Literal

from ._canonical import canonical_json
from ._errors import MemberError
from ._member_commits import Entry, entry_for
from ._member_context import ActionContext, AnswerContext, describe_failure, invoke, is_async
from ._member_lease import Lease, wall_ms
from ._member_signer import LineSigner, Statement
from ._member_state import MemberState
from ._values import Line

_ANSWER_BYTES_MAX = 16 * 2**20
_ESCAPED_BYTES_MAX = 31 * 2**20
"""An answer is escaped again in its line. A line over 32 MiB would close the connection of all members."""


@dataclass
class _Run:
    """One execution of an action. `at` is the target time on the node's clock."""

    name: str
    id: str
    entry: Entry
    at: float | None
    parts: dict[str, "_Part"] = field(default_factory=dict)
    timers: list[asyncio.TimerHandle] = field(default_factory=list)


@dataclass
class _Part:
    """One member's part in a run. It is `armed` once it has the decision to commit."""

    ctx: ActionContext
    statement: Statement
    payload: Any
    state: Literal["preparing", "prepared", "armed", "committing", "ended"] = "preparing"
    prepared: Any = None
    preparing: "asyncio.Task[None] | None" = None


class Work:
    def __init__(self, state: MemberState, lease: Lease, signer: LineSigner, send: Callable[[Line], None]) -> None:
        self.running: set[asyncio.Task[None]] = set()
        """The calls of `commit` and `abort` that have not returned, and the reports that are not sent yet."""
        self._state = state
        self._options = state.options
        self._lease = lease
        self._signer = signer
        self._send = send
        self._runs: dict[str, _Run] = {}
        self._calls: dict[int, tuple[AnswerContext, asyncio.Task[None]]] = {}
        self._is_stopped = False

    def receive(self, line: Line) -> None:
        kind = None if self._is_stopped else line["type"]
        if kind == "prepare":
            self._prepare(line)
        elif kind == "ask":
            self._ask(line)
        elif kind == "cancel":
            self._cancel(line["call"])
        elif kind in ("commit", "abort") and (run := self._runs.get(line["run"])) is not None:
            parts = [run.parts[name] for name in line["members"] if name in run.parts]
            if kind == "commit":
                self._arm(run, [part for part in parts if part.state == "prepared"], line["at"])
            else:
                for part in parts:
                    self._abort(run, part)

    def keep_decided(self) -> bool:
        """Aborts all work except the commits that are decided. Returns whether there are any."""
        for call in [*self._calls]:
            self._cancel(call)
        for run in [*self._runs.values()]:
            for part in [*run.parts.values()]:
                if self._is_stopped:
                    part.ctx.cancelled.set()
                if self._is_stopped or part.state != "armed":
                    self._abort(run, part)
        return not self._is_stopped and bool(self._runs)

    def stop(self) -> None:
        """Aborts all work, and starts no more."""
        self._is_stopped = True
        self.keep_decided()

    def _prepare(self, line: Line) -> None:
        entry = entry_for(line["fleet"], line["id"], line["run"])
        run = self._runs.setdefault(line["run"], _Run(line["run"], line["id"], entry, line["at"]))
        statement, payload = self._signer.begin(line), json.dumps(line["payload"])

        def local_time() -> float | None:
            return None if run.at is None else run.at - self._lease.node_time() + wall_ms()

        for member in line["members"]:
            if member not in run.parts:
                ctx = ActionContext(member, line, self._state.spending, local_time)
                part = run.parts[member] = _Part(ctx, statement, json.loads(payload))
                part.preparing = self._state.start(self._call_prepare(run, part))

    async def _call_prepare(self, run: _Run, part: _Part) -> None:
        if not await self._lease.confirm():
            return
        error: BaseException | None = self._find_repeat(run)
        if error is None and self._options.prepare is not None:
            part.prepared, error = await invoke(self._options.prepare, part.payload, part.ctx)
        if part.state != "preparing":
            if error is None:
                self._track(self._call_abort(part))
        elif error is not None:
            self._finish(run, part, "failed", **describe_failure(error))
        else:
            part.state = "prepared"
            self._track(self._report(run, part, "prepared", {}))

    def _find_repeat(self, run: _Run) -> MemberError | None:
        is_repeat = self._state.commits.is_repeat(run.entry)
        return MemberError(f"it may have already committed {run.id}", "conflict") if is_repeat else None

    def _arm(self, run: _Run, parts: list[_Part], at: float) -> None:
        run.at = at
        if self._lease.node_time() > at:
            for part in parts:
                self._abort(run, part, "missed")
            return
        if not parts:
            return
        for part in parts:
            part.state = "armed"

        def proceed(error: MemberError | None) -> None:
            armed = [part for part in parts if part.state == "armed"]
            if error is not None:
                for part in armed:
                    self._abort(run, part, "failed", **describe_failure(error))
            elif armed:
                self._commit_at(run, armed, at)

        # An earlier connection may have got the decision since this one prepared.
        repeat = self._find_repeat(run)
        # The id is stored now, so that the write is over by the target time.
        if repeat is None and (writing := self._state.commits.add(run.entry)) is not None:
            writing.add_done_callback(lambda done: None if done.cancelled() else proceed(done.result()))
        else:
            proceed(repeat)

    def _commit_at(self, run: _Run, parts: list[_Part], at: float) -> None:
        if (remaining_ms := at - self._lease.node_time()) > 0:
            # A timer may fire early, and a long one is less exact, so the time is checked again.
            delay_s = remaining_ms / (1000 if remaining_ms < 100 else 1100)
            run.timers.append(asyncio.get_running_loop().call_later(delay_s, self._commit_at, run, parts, at))
            return
        for part in parts:
            self._track(self._call_commit(run, part))

    async def _call_commit(self, run: _Run, part: _Part) -> None:
        commit = self._options.commit
        assert commit is not None
        began: list[float] = []

        def begin() -> Any:
            # A thread may start late, so it checks the lease itself.
            if not self._lease.is_valid():
                return None
            began.append(self._lease.node_time())
            return commit(part.payload, part.prepared, part.ctx)

        while await self._lease.confirm() and part.state == "armed":
            part.state = "committing"
            _, error = await invoke(begin, in_thread=not is_async(commit))
            if began:
                failure = {} if error is None else describe_failure(error)
                self._finish(run, part, "failed" if failure else "committed", at=began[0], **failure)
                return
            part.state = "armed"
            if error is not None:
                self._abort(run, part, "failed", **describe_failure(error))
        self._abort(run, part)

    def _abort(self, run: _Run, part: _Part, kind: str = "aborted", **fields: Any) -> None:
        """Does nothing if the member has begun to commit."""
        state = part.state
        if state in ("committing", "ended"):
            return
        self._finish(run, part, kind, **fields)
        part.ctx.cancelled.set()
        if state != "preparing":
            self._track(self._call_abort(part))
        elif part.preparing is not None:
            part.preparing.cancel()  # if `prepare` returns anyway, `abort` is called then

    async def _call_abort(self, part: _Part) -> None:
        if self._options.abort is not None:
            _, error = await invoke(self._options.abort, part.payload, part.prepared, part.ctx)
            if error is not None:
                problem = f"the abort of {part.ctx.contract} failed for {part.ctx.member}: {describe_failure(error)['error']}"
                self._state.report(MemberError(problem, "abort-failed"))

    def _track(self, work: Coroutine[Any, Any, None]) -> None:
        task = self._state.start(work)
        self.running.add(task)
        task.add_done_callback(self.running.discard)

    def _finish(self, run: _Run, part: _Part, kind: str, **fields: Any) -> None:
        part.state = "ended"
        del run.parts[part.ctx.member]
        self._track(self._report(run, part, kind, fields))
        if not run.parts:
            del self._runs[run.name]
            for timer in run.timers:
                timer.cancel()

    async def _report(self, run: _Run, part: _Part, kind: str, fields: Line) -> None:
        """A vote or an outcome follows the confirmation of its cost, so that an exceeded budget aborts the action."""
        await self._state.spending.settled(run.id)
        if kind == "committed":
            self._signer.add_commit(part.statement, part.ctx.member, fields["at"])
        else:
            self._send({"type": kind, "run": run.name, "member": part.ctx.member, **fields})

    def _ask(self, line: Line) -> None:
        statement, payload = self._signer.begin(line), json.dumps(line["payload"])
        for one in line["calls"]:
            ctx = AnswerContext(one["member"], line, self._state.spending)
            self._calls[one["call"]] = ctx, self._state.start(self._call_answer(one["call"], payload, ctx, statement))

    async def _call_answer(self, call: int, payload: str, ctx: AnswerContext, statement: Statement) -> None:
        assert self._options.answer is not None
        if not await self._lease.confirm():
            return
        value, error = await invoke(self._options.answer, json.loads(payload), ctx)
        try:
            text = _answer_text(value)
        except Exception as problem:
            text, error = "", ValueError(f"the answer of {ctx.member} cannot be sent as JSON: {problem}")
        if not await self._lease.confirm() or self._calls.pop(call, None) is None:
            return
        # The node counts an answer once the spending that it has received before is durable.
        self._state.spending.flush()
        if error is None:
            self._signer.add_answer(statement, call, ctx.member, text)
        else:
            self._send({"type": "answer", "call": call, "error": describe_failure(error)["error"]})

    def _cancel(self, call: int) -> None:
        if (open_call := self._calls.pop(call, None)) is not None:
            open_call[0].cancelled.set()
            open_call[1].cancel()


def _answer_text(value: Any) -> str:
    text = canonical_json(value)
    size = len(text.encode())
    if size > _ANSWER_BYTES_MAX or size + text.count('"') + text.count("\\") > _ESCAPED_BYTES_MAX:
        raise ValueError(f"its {size} bytes are too many; the limit is 16 MiB")
    return text
