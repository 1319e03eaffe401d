/**
 * Explains one message across all hosts of a state directory: what led to it, where it arrived, and
 * what it led to.
 *
 * A `Trace` (`message-trace.ts`) collects what each host's `History` (its journal and ledger) says
 * about the message. `trace.effects` has the ids of the message and of all messages that it caused.
 * `trace.causes` has the ids of the messages that led to it. This file turns a trace into ordered
 * lines, and verifies the ledger entries behind them.
 */
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { displayName } from '../../platform/host-address.ts';
import { refuse } from '../../platform/problem.ts';
import type { ExplanationLine, Outcome } from '../../platform/types.ts';
import type { Explanation } from './types.ts';
import type { History } from '../../core/ports/history.ts';
import { fromHistory, SqliteHistory } from '../../runtime/embedded/store/history/history.ts';
import { Trace, type TracedEntry } from './message-trace.ts';

// Enough for a task with 100 attempts; further lines are left out and counted.
export const LINES_MAX = 500;

/**
 * One line of the explanation. `of` is the id of its message. `host` names the ledger that it came
 * from, and is null for a line from a journal.
 */
interface TraceLine {
  readonly line: ExplanationLine;
  readonly of: string;
  readonly host: string | null;
}

/**
 * Explains a message. `stores` maps host names to store files. `subject` is a message id, a
 * correlation id or an idempotency key. A cause is listed before its effect even if the hosts'
 * clocks disagree. Every ledger entry shown is verified. Rejects with `StoreError`.
 */
export function explainMessage(
  stores: ReadonlyMap<string, string>,
  subject: string,
): Promise<Outcome<Explanation>> {
  const hosts = new Map(
    Array.from(stores, ([name, path]): [string, History] => [name, new SqliteHistory(path)]),
  );
  return explainAcross(hosts, subject, 'host in this state directory');
}

/**
 * Like `explainMessage`, for histories in any storage. `hostDescription` completes the error "no
 * ... has a record of message".
 */
export async function explainAcross(
  hosts: ReadonlyMap<string, History>,
  subject: string,
  hostDescription: string,
): Promise<Outcome<Explanation>> {
  const trace = new Trace(hosts);
  await trace.follow(subject);
  if (trace.scopes.size > 1) {
    return refuse({
      kind: 'refused',
      what: `messages of several users have the id or key ${subject}`,

      next: `skein explain ${shellWord(subject)} --user ID`,
    });
  }
  const all = orderCausally(trace);
  const shown = all.length <= LINES_MAX ? all : excerpt(all, subject);
  const problems: string[] = [];
  const prunings: { readonly name: string; readonly before: number }[] = [];
  for (const [name, history] of hosts) {
    // Verify the entries that are shown from this host's ledger, and read up to what time its
    // history was pruned.
    const indexes = shown.flatMap(({ host, line }) => (host === name ? [line.entry!] : []));
    const [found, before] = await Promise.all([
      indexes.length === 0
        ? []
        : fromHistory<readonly string[]>((done) => history.check(indexes, done)),
      fromHistory<number>((done) => history.prunedBefore(done)),
    ]);
    problems.push(...found.slice(0, 1).map((problem) => `${name}, ${problem}`));
    if (before > 0) prunings.push({ name, before });
  }
  if (problems.length > 0) {
    return refuse({
      kind: 'refused',
      what: `message ${subject} cannot be explained: a ledger that refers to it was changed`,
      details: problems,
      next: 'skein verify --all',
    });
  }
  const describePruning = ({ before }: { readonly before: number }): string =>
    `history before ${new Date(before).toISOString()} was pruned`;
  if (shown.length === 0) {
    const what = `no ${hostDescription} has a record of message ${subject}`;
    const details = prunings.map((one) => `${one.name}: ${describePruning(one)}`);
    return refuse({
      kind: 'missing',
      what: details.length === 0 ? what : `${what}; it may have been pruned`,
      details,
      next: 'skein verify --all',
    });
  }
  const lines = shown.map(({ line }) => line);
  const noteLine = (
    beside: ExplanationLine,
    kind: string,
    who: string,
    what: string,
  ): ExplanationLine => ({
    ...beside,
    entry: null,
    kind,
    who,
    what,
    plain: who === 'explain' ? what : `${displayName(who)}: ${what}`,
  });
  // Warn that pruning may have removed steps, in either of two cases:
  // - The trace begins before the time up to which a host was pruned.
  // - The trace has lines from a pruned host, and no journal has the first message of the chain
  //   (`hasStart` is false). The other messages carry that message's id as their `correlation`.
  const arrived = new Set(trace.messages.map(({ id }) => id));
  const hasStart = trace.messages.some(
    ({ id, correlation }) => trace.effects.has(id) && arrived.has(correlation),
  );
  const first = lines[0]!;
  for (const one of prunings) {
    if (first.at < one.before || (!hasStart && shown.some(({ host }) => host === one.name))) {
      lines.unshift(
        noteLine(first, 'pruned', one.name, `${describePruning(one)}, so steps may be missing`),
      );
    }
  }
  if (!trace.isComplete) {
    lines.push(
      noteLine(
        lines.at(-1)!,
        'incomplete',
        'explain',
        'the trace goes on; explain a later message to follow it',
      ),
    );
  }
  return { ok: true, value: { subject, lines, left: all.length - shown.length } };
}

/**
 * Shortens a trace to `LINES_MAX` lines: those that mention the subject, and then the earliest of
 * the others.
 */
function excerpt(all: readonly TraceLine[], subject: string): readonly TraceLine[] {
  const chosen = new Set(all.filter(({ line }) => line.what.includes(subject)).slice(0, LINES_MAX));
  for (const one of all) if (chosen.size < LINES_MAX) chosen.add(one);
  return all.filter((one) => chosen.has(one));
}

/**
 * Returns the lines of a trace sorted by time. Hosts' clocks may disagree, so a line is never
 * sorted before the arrival of its own message or of any message that led to it. If two lines have
 * the same time, the one with fewer causes (`depth`) comes first.
 */
function orderCausally(trace: Trace): readonly TraceLine[] {
  const { effects, causes } = trace;
  const traceLines: TraceLine[] = [];
  const arrivals = new Map<string, { at: number; readonly cause: string | null }>();
  for (const { id, cause, line } of trace.messages) {
    if (!effects.has(id) && !causes.has(id)) continue;
    traceLines.push({ line, of: id, host: null });
    if (line.at < (arrivals.get(id)?.at ?? Infinity)) arrivals.set(id, { at: line.at, cause });
  }
  for (const entry of trace.entries) {
    const of = [entry.cause, entry.message].find((id) => id !== null && effects.has(id));
    if (of == null) continue;
    traceLines.push({ line: withOutcome(entry, trace), of, host: entry.host });
    // The journal dates a message from when its actor handled it. Ledger entries of failed attempts
    // can be earlier, so use the earliest time.
    const known = arrivals.get(of);
    if (known !== undefined) known.at = Math.min(known.at, entry.line.at);
  }
  for (const { message, line } of trace.steps) {
    if (effects.has(message)) traceLines.push({ line, of: message, host: null });
  }
  const keyed = traceLines.map((one) => {
    const chain = new Set<string>();
    for (
      let id: string | null | undefined = one.of;
      id != null && !chain.has(id);
      id = arrivals.get(id)?.cause
    ) {
      chain.add(id);
    }
    return {
      one,
      depth: chain.size,
      at: [...chain].reduce((at, id) => Math.max(at, arrivals.get(id)?.at ?? 0), one.line.at),
    };
  });
  return keyed
    .toSorted((a, b) => a.at - b.at || a.depth - b.depth || inHostOrder(a.one.line, b.one.line))
    .map(({ one }) => one);
}

function inHostOrder(a: ExplanationLine, b: ExplanationLine): number {
  return a.incarnation - b.incarnation || a.commit - b.commit || (a.entry ?? -1) - (b.entry ?? -1);
}

/**
 * Returns an entry's line. For the end of an activity, the ledger has only a hash of the outcome,
 * so the outcome's text comes from the journal. The journal is not signed, so the text is shown
 * only if it matches that hash.
 */
function withOutcome({ line, outcome }: TracedEntry, trace: Trace): ExplanationLine {
  if (outcome === null) return line;
  const journaled = trace.outcomes.get(outcome.step);
  const isChanged =
    journaled !== undefined && outcome.hash !== undefined && journaled.hash !== outcome.hash;
  const text = isChanged
    ? `the journaled outcome of ${outcome.key} does not match its hash in ledger entry ${line.entry}`
    : (journaled?.text ?? line.what);
  return {
    ...line,
    what: `${outcome.key} ended: ${text}`,
    plain: isChanged ? text : journaled?.plain,
  };
}
