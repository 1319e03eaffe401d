/**
 * The agents of `skein watch` besides its coding agent. `poll` detects changed tickets, `ticket`
 * decides what to do for each, `round` makes one call of the coding agent, `merger` merges one
 * ticket at a time, and `reminder` wakes a ticket after a delay.
 */
import { errorMessage, sha256Hex } from '../../core/kernel/index.ts';
import type { Agent, AgentContext } from '../../features/fleet/engine/index.ts';
import { agent } from '../../features/fleet/engine/definition/agent.ts';
import type { CodingVerdict } from '../coding/contract.ts';
import type { QueueState } from './merge-queue.ts';
import {
  Changed,
  FROM_PERSON,
  Merge,
  Poll,
  Progressed,
  Queue,
  Remind,
  RETRY_FOREVER,
  StatusChanged,
  Work,
  Worked,
} from './messages.ts';
import { ticketBranch, taskKey } from './observation.ts';
import type { Service } from './service.ts';
import { NEW_TICKET, type TicketState, withVerdict } from './ticket-state.ts';

/**
 * One entry per ticket. `remote` is a hash of the ticket's version in the tracker, its pull
 * request's version and the settings. `local` is the version of its run on this machine. A
 * difference in either means that the ticket has changed.
 */
type Versions = readonly (readonly [ticket: string, remote: string, local: string])[];

/**
 * Queues are unbounded: a full one would block the polls, and a closed ticket would go unnoticed.
 */
const UNBOUNDED = { waitingMax: Infinity } as const;
const TICKETS_AT_ONCE = 4; // GitHub asks for few concurrent requests

export function watchAgents(service: Service, pauseMs: () => number): Agent[] {
  const { contract: coding, repositoryLabels: placement } = service.coder;
  const state = { versions: [] as Versions };
  const poll = agent(
    'poll',
    { offers: [Poll], outputs: [Changed], order: 'all', state },
    async (_poll, ctx) => {
      const before = new Map(ctx.state.versions.map((entry) => [entry[0], entry]));
      // The handler reports each difference from the stored versions, and returns the pause before
      // the next poll.
      const { changed, gone } = await ctx.step(
        'compare',
        () => compare(service, before),
        RETRY_FOREVER,
      );
      for (const ticket of gone) if (before.delete(ticket)) ctx.emit(Changed, { ticket });
      for (const entry of changed) {
        ctx.emit(Changed, { ticket: entry[0], isLocal: before.get(entry[0])?.[1] === entry[1] });
        before.set(entry[0], entry);
      }
      if (changed.length + gone.length > 0) ctx.setState({ versions: [...before.values()] });
      return pauseMs();
    },
  );

  const options = {
    inputs: [Changed, Worked, Progressed],
    outputs: [Changed, Remind, StatusChanged],
    state: NEW_TICKET,
    ...UNBOUNDED,
  };
  // A message without `key` is a `Changed`, which updates the ticket. A message with `key` is a
  // `Worked`: the result of a round, with the coding agent's report in `verdict`.
  const tickets = agent(
    'ticket',
    { ...options, placement, concurrency: TICKETS_AT_ONCE },
    async (message, context) => {
      const ctx = context as AgentContext<TicketState>;
      const { round } = ctx.state;
      if ('progress' in message) {
        // The reminder that a round is queued is outdated once the round has reported anything.
        if (
          round?.key !== message.round ||
          (message.progress.is === 'queued' && round.progress !== undefined)
        ) {
          return;
        }
        const { TicketTurn } = await import('./ticket-turn.ts');
        ctx.setState(
          await new TicketTurn(service, ctx, message.ticket).showProgress(message.progress),
        );
      } else if (!('key' in message)) {
        // `isLocal` means that only the ticket's run has changed, which is expected while a round
        // is in progress.
        if (message.isLocal === true && round !== null) return;
        const { TicketTurn } = await import('./ticket-turn.ts');
        ctx.setState(await new TicketTurn(service, ctx, message.ticket).run());
      } else if (round?.key === message.key) {
        // Store the verdict now and act on it in a separate turn, so that a forge failure cannot
        // lose it.
        const { verdict, error = null } = message;
        ctx.setState(
          verdict === undefined
            ? { ...ctx.state, round: null, isInterrupted: true, failure: error }
            : withVerdict(ctx.state, round, verdict),
        );
        ctx.emit(Changed, { ticket: message.ticket });
      } else if (message.key === FROM_PERSON && round === null && ctx.state.task !== null) {
        // A person has continued the task from the console, so the stored verdict is out of date.
        // `isInterrupted` makes the next turn start a round that fetches the new verdict.
        ctx.setState({ ...ctx.state, isInterrupted: true, failure: message.error ?? null });
        ctx.emit(Changed, { ticket: message.ticket });
      }
    },
  );

  const rounds = agent(
    'round',
    { inputs: [Work], outputs: [Worked], ...UNBOUNDED },
    async ({ ticket, key, request }, ctx) => {
      const cancelled = { ticket, key, error: 'the work was cancelled' };
      // If this round is cancelled, still report a result, so that the ticket does not wait for it
      // forever.
      ctx.onAbort(
        'report',
        async ({ idempotencyKey }) =>
          (await service.fleet()).send(Worked, cancelled, idempotencyKey),
        RETRY_FOREVER,
      );
      const readDecisions = async (
        task: string,
      ): Promise<NonNullable<typeof request.neededDecisions>> =>
        (await ctx.call(coding, { task, readsDecisions: true })).readyDecisions ?? [];
      const work = async (): Promise<CodingVerdict> => {
        const { needs = [], neededDecisions } = request;
        const needed = neededDecisions && {
          neededDecisions: (await Promise.all(needs.map(readDecisions))).flat(),
        };
        return ctx.call(coding, { ...request, ...needed, progressKey: [ticket, key] });
      };
      const outcome = await work().then(
        (verdict) => {
          if (verdict.isWithdrawn !== true) return { verdict };
          // The ticket repeats its own round when it can, but not a person's reply from the
          // console.
          return key === FROM_PERSON
            ? { error: `a reply from the console was not carried out, because ${verdict.message}` }
            : {};
        },
        (error: unknown) => ({ error: errorMessage(error) }),
      );
      ctx.emit(Worked, { ticket, key, ...outcome });
    },
  );

  const reminders = agent(
    'reminder',
    { inputs: [Remind], outputs: [Changed, Progressed], ...UNBOUNDED },
    async ({ ticket, afterMs, round }, ctx) => {
      await ctx.sleep(afterMs);
      if (round === undefined) ctx.emit(Changed, { ticket });
      else ctx.emit(Progressed, { ticket, round, progress: { is: 'queued' } });
    },
  );

  const queue: QueueState = { tickets: [], until: 0 };
  const merger = agent(
    'merger',
    {
      offers: [Queue, Merge],
      outputs: [Changed],
      order: 'all',
      state: queue,
      placement,
      ...UNBOUNDED,
    },
    async (message, context) => {
      const ctx = context as AgentContext<QueueState>;
      const { changeQueue, mergeTicket } = await import('./merge-queue.ts');
      return 'head' in message
        ? mergeTicket(service, ctx, message)
        : changeQueue(ctx, message.ticket, message.isJoining);
    },
  );
  return [poll, tickets, rounds, merger, reminders];
}

/**
 * Lists the tickets that changed or disappeared. Full listings are compared, so nothing is missed
 * after downtime. Only the difference is returned, which keeps the step's stored result small.
 */
async function compare(
  { tracker, forge, runVersions, people, merge, rounds, settings: source }: Service,
  before: ReadonlyMap<string, Versions[number]>,
): Promise<{ readonly changed: Versions; readonly gone: readonly string[] }> {
  const tickets = await tracker.versions();
  const pulls = await forge?.versions(ticketBranch(''));
  const runs = await runVersions();
  const latest = await source?.latest();
  const settings = JSON.stringify(
    latest === undefined ? [[...people], merge, rounds] : [latest.people, latest.turn],
  );
  const changed = [...tickets].flatMap(([id, version]) => {
    const remote = sha256Hex(`${settings} ${version} ${pulls?.get(ticketBranch(id))}`).slice(0, 16);
    const local = runs.get(taskKey(id)) ?? '';
    return before.get(id)?.[1] === remote && before.get(id)?.[2] === local
      ? []
      : [[id, remote, local] as const];
  });
  return { changed, gone: [...before.keys()].filter((id) => !tickets.has(id)) };
}
