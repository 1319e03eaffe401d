/**
 * Reports what a message has left behind: a signal that no handler read, or work that came after
 * its completion. Each report is a ledger entry, which the message's history shows, and an event
 * for the log.
 */
import type { Id, Millis } from '../../../../../core/kernel/index.ts';
import type { EventSubject, FlowEvent } from './events.ts';
import type { Item } from '../items.ts';
import type { Leftovers } from '../handlers/steps.ts';
import { CALLBACK_PREFIX, type Signal, type Waits } from '../handlers/waits.ts';
import type { Effects } from '../tables.ts';

const NAMES_MAX = 8;

interface Reporter {
  readonly waits: Waits;
  publishEvent(event: FlowEvent, out: Effects): void;
}

/**
 * Lists the names of steps or signals for a report. The name of a callback's signal is its secret,
 * and is left out.
 */
export function listNames(names: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const name of names) {
    const shown = name.startsWith(CALLBACK_PREFIX) ? 'a callback' : JSON.stringify(name);
    counts.set(shown, (counts.get(shown) ?? 0) + 1);
  }
  const listed = [...counts]
    .slice(0, NAMES_MAX)
    .map(([shown, count]) => (count === 1 ? shown : `${shown} (${count} times)`));
  return (
    listed.join(', ') + (counts.size > NAMES_MAX ? ` and ${counts.size - NAMES_MAX} more` : '')
  );
}

/** Call when an item completes, before its waits are cleared. */
export function reportLeftovers(
  work: Reporter,
  item: Item,
  leftovers: Leftovers,
  now: Millis,
  out: Effects,
): void {
  const { agent, type, correlation } = item.record;
  const subject = { agent, type, id: item.id, correlation, attempt: item.failures + 1 };
  // A wait that has ended before its deadline has received a signal.
  const open = new Set(work.waits.of(item.key).map(({ at }) => at));
  const late = leftovers.waits
    .filter(({ at, until }) => !open.has(at) && (until ?? Infinity) > now)
    .map(({ name }) => name);
  const unread = [leftovers.unread, listNames(late)].filter((names) => names !== '').join(', ');
  if (unread !== '') reportUnread(work, subject, unread, out);
}

/** Reports signals for one message that are dropped, because it has ended. */
export function reportDropped(
  work: Reporter,
  signals: readonly Omit<Signal, 'number' | 'data'>[],
  out: Effects,
): void {
  if (signals.length === 0) return;
  const id = signals[0]!.id as Id;
  const { agent = '', type = '', correlation = id } = signals[0]!.receiver ?? {};
  reportUnread(
    work,
    { agent, type, id, correlation, attempt: 1 },
    listNames(signals.map(({ name }) => name)),
    out,
  );
}

export function reportLateWork(
  work: Reporter,
  subject: EventSubject,
  what: string,
  out: Effects,
): void {
  const detail = `${what} did not run, because the handler had returned; await the code that starts it`;
  out.audit({
    kind: 'decision',
    body: { agent: subject.agent, message: subject.id, unawaited: detail },
  });
  work.publishEvent({ kind: 'too-late', ...subject, detail }, out);
}

function reportUnread(work: Reporter, subject: EventSubject, names: string, out: Effects): void {
  const detail = `the message ended without reading the signal ${names}`;
  out.audit({
    kind: 'decision',
    body: { agent: subject.agent, message: subject.id, discarded: detail },
  });
  work.publishEvent({ kind: 'signal-discarded', ...subject, detail }, out);
}
