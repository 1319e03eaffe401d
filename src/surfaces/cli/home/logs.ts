/**
 * `skein logs` for fleets and flows: handled messages, failed attempts and dead letters, read from
 * their ledgers.
 */
import { agentName, approvalReason } from '../../../core/structures/plain-names.ts';
import type { FlowLedger, FlowLogs } from '../../../operations/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import { iso } from '../../shared/iso-time.ts';
import { type ExitCode, streamStyle, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, type Style } from '../../shared/terminal.ts';
import { toFlowEvent, type FlowEvent } from './flow-events.ts';

/** The number of ledger entries to read at once. */
const PAGE = 2000;
const POLL_MS = 250;
const LAST_DEFAULT = 100;

type Filter = (event: FlowEvent) => boolean;

/**
 * A ledger with a read position. Its `read(from, count)` returns the decisions in that range, and
 * the `length` of the whole ledger.
 */
interface Tail extends FlowLedger {
  /** The next entry to read. */
  next: number;
}

/**
 * Prints the last events, and with `--follow` the new ones too. `only` is an agent's name or a
 * message id prefix to filter by.
 */
export async function printLogs(
  { ledgers, agents, unreadable }: FlowLogs,
  only: string | undefined,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  for (const problem of unreadable) surface.stderr.write(`${clean(problem)}\n`);
  const last = flags.number('last') ?? LAST_DEFAULT;
  const filter = unwrap(eventFilter(only, agents));
  const tails = ledgers.map((ledger): Tail => ({ ...ledger, next: 0 }));
  const fleets = [...new Set(ledgers.map(({ fleet }) => fleet))];
  const style = streamStyle(surface, surface.stdout);
  const print = (events: readonly FlowEvent[]): void => {
    for (const event of events) {
      const line = json
        ? JSON.stringify({ schema: 'skein.flow-event.v1', ...withIsoTime(event) })
        : eventLine(event, fleets.length > 1, style);
      surface.stdout.write(`${line}\n`);
    }
  };
  try {
    // Read one extra event to learn whether earlier ones exist.
    const perLedger = await Promise.all(tails.map((tail) => lastEvents(tail, last + 1, filter)));
    const past = perLedger.flat().toSorted((a, b) => a.at - b.at);
    const events = past.slice(Math.max(0, past.length - last));
    const hasEarlier = past.length > last;
    if (json && !flags.on('follow')) {
      const document = {
        schema: 'skein.flow-logs.v1',
        fleets,
        events: events.map(withIsoTime),
        hasEarlier,
      };
      surface.stdout.write(`${JSON.stringify(document, null, 2)}\n`);
      return 0;
    }
    const note = hasEarlier
      ? 'earlier events are not shown; --last N shows more'
      : events.length === 0
        ? 'no events yet'
        : null;
    if (!json && note !== null) surface.stdout.write(`${style.paint('dim', note)}\n`);
    print(events);
    if (flags.on('follow')) await follow(tails, (more) => print(more.filter(filter)), surface);
    return 0;
  } catch (error) {
    if ((error as Error).name !== 'StoreError') throw error;
    throw new ProblemError({
      kind: 'missing',
      what: (error as Error).message,
      next: 'skein verify --all',
    });
  }
}

function eventFilter(only: string | undefined, agents: readonly string[]): Outcome<Filter> {
  if (only === undefined) return { ok: true, value: () => true };
  if (agents.includes(only)) return { ok: true, value: ({ agent }) => agent === only };
  if (/^[\da-f]{6,32}$/.test(only)) {
    return { ok: true, value: ({ message }) => message?.startsWith(only) === true };
  }
  return usage(
    `"${only}" is neither a message id nor one of the agents ${agents.join(', ')}${hint(only, agents)}`,
    'skein status',
  );
}

/**
 * Returns the last `count` events that match, reading backwards page by page. Also sets `tail.next`
 * to the end of the ledger.
 */
async function lastEvents(
  tail: Tail,
  count: number,
  filter: Filter,
): Promise<readonly FlowEvent[]> {
  tail.next = (await tail.read(0, 1)).length;
  let events: readonly FlowEvent[] = [];
  for (let end = tail.next; end > 0 && events.length < count; end -= PAGE) {
    const from = Math.max(0, end - PAGE);
    events = [...(await eventsIn(tail, from, end - from)).filter(filter), ...events];
  }
  return events.slice(-count);
}

async function eventsIn(ledger: FlowLedger, from: number, count: number): Promise<FlowEvent[]> {
  const { fleet, partition } = ledger;
  const events = (await ledger.read(from, count)).decisions.flatMap(
    (one) => toFlowEvent(fleet, one) ?? [],
  );
  return partition === undefined ? events : events.map((event) => ({ ...event, partition }));
}

/**
 * Prints new events until a signal arrives. It continues when a fleet stops, because the fleet may
 * be restarting.
 */
async function follow(
  tails: readonly Tail[],
  print: (events: readonly FlowEvent[]) => void,
  surface: Surface,
): Promise<void> {
  const ended = Promise.withResolvers<void>();
  const stopListening = surface.onSignal(() => ended.resolve());
  const poll = async (): Promise<void> => {
    for (const tail of tails) {
      // The end is read once, before the loop. Otherwise the loop would never catch up with a busy
      // fleet.
      const end = (await tail.read(tail.next, 1)).length;
      for (; tail.next < end; tail.next = Math.min(end, tail.next + PAGE)) {
        print(await eventsIn(tail, tail.next, Math.min(PAGE, end - tail.next)));
      }
    }
  };
  let polling: Promise<unknown> | null = null;
  const stopPolling = surface.every(POLL_MS, () => {
    // Start a poll only if the previous one has finished.
    polling ??= poll().then(() => (polling = null), ended.reject);
  });
  // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
  await ended.promise.finally(() => {
    stopPolling();
    stopListening();
    return polling;
  });
}

function withIsoTime(event: FlowEvent): object {
  return { ...event, at: iso(event.at) };
}

function eventLine(
  { fleet, at, event, agent, message, type, attempt, detail }: FlowEvent,
  withFleet: boolean,
  style: Style,
): string {
  const isFailure = event === 'failed' || event === 'dead-letter';
  return [
    style.paint('dim', iso(at)),
    style.paint(
      'strong',
      clean([...(withFleet ? [fleet] : []), agentName(agent ?? '-')].join('/')),
    ),
    style.paint(
      isFailure ? 'alarm' : 'plain',
      attempt !== null && (isFailure || attempt > 1) ? `${event} (attempt ${attempt})` : event,
    ),
    ...(message === null ? [] : [style.paint('dim', clean(`${type ?? ''} ${message}`.trim()))]),
    ...(detail === ''
      ? []
      : [clean(event === 'approval' || event === 'waiting' ? approvalReason(detail) : detail)]),
  ].join('  ');
}
