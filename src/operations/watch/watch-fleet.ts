/**
 * `watchFleet`: the fleet behind `skein watch`, which turns the tickets of one repository into pull
 * requests.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { checkOptions, InvalidOptionError, is, type OptionRule } from '../../core/kernel/index.ts';
import { fleet } from '../../features/fleet/definition.ts';
import type { FleetDefinition, RunningFleet } from '../../features/fleet/index.ts';
import type { Forge, ServiceClient, Tracker } from '../../features/runs/forges/index.ts';
import { codingAgent } from '../coding/agent.ts';
import type { CodingAgentOptions } from '../coding/options.ts';
import { BUDGET_USD_MAX } from './commands.ts';
import { Poll, Progressed, type TicketStatus, Worked } from './messages.ts';
import type { ImageSource } from './round-request.ts';
import type { Service } from './service.ts';
import { type FleetSettings, WATCH_DEFAULTS } from './settings.ts';
import { supervisor } from './supervisor.ts';
import { watchAgents } from './watch-agents.ts';

/** The options of `watchFleet`. */
export interface WatchOptions extends Pick<
  CodingAgentOptions,
  | 'repository'
  | 'agent'
  | 'remote'
  | 'concurrency'
  | 'reproduce'
  | 'candidates'
  | 'require'
  | 'evidence'
  | 'request'
> {
  /** The branch that pull requests are for. */
  readonly base: string;
  /** Where the tickets come from. */
  readonly tickets: Tracker;
  /**
   * The service that hosts the pull requests, such as GitHub. Without a forge, a ticket's result is
   * only a branch on the remote.
   */
  readonly forge?: Forge;
  /**
   * The named people: the accounts that may start and steer work, matched case-insensitively.
   * Everyone else's text is dropped.
   */
  readonly people: readonly string[];
  /** The fleet's name. Default: `watch`. */
  readonly name?: string;
  /**
   * `true` merges once CI has passed or a named person has approved, and `approved` always waits
   * for that person. Default: false.
   */
  readonly merge?: boolean | 'approved';
  /**
   * Which plain comments of named people on a pull request go to the agent. `addressed` means those
   * that mention Skein's account, start with `/skein` or answer a question. Default: `addressed`.
   */
  readonly comments?: 'addressed' | 'all';
  /**
   * The most rounds of feedback, such as comments or CI failures, that the agent gets on one pull
   * request before a person has to allow more. Default: 5.
   */
  readonly rounds?: number;
  /** The most that one ticket may cost, unless a named person raises its limit. Default: 5. */
  readonly maxCostUsd?: number;
  /** The most that all tickets may cost in a day, from midnight UTC. Default: 20. */
  readonly dailyBudgetUsd?: number;
  /** The pause between polls in milliseconds, or a function that returns it. Default: 30,000. */
  readonly intervalMs?: number | (() => number);
  /** Called when a ticket's status has changed. */
  readonly onStatus?: (status: TicketStatus) => void;
  /**
   * Called once when an agent is paused because its provider fails, with the cause and the remedy.
   */
  readonly onWarning?: (message: string) => void;
  /** @internal Takes precedence over the other options. */
  readonly settings?: FleetSettings;
}

const DAY_MS = 86_400_000;
const HISTORY_MS = 30 * DAY_MS;

const withMethods = (...names: readonly string[]): OptionRule =>
  is.rule(`an object with the methods ${names.join(', ')}`, (value) =>
    names.every((name) => typeof (value as Record<string, unknown> | null)?.[name] === 'function'),
  );

const RULES = {
  base: is.required(is.text),
  tickets: is.required(withMethods('versions', 'read', 'comment', 'complete')),
  forge: withMethods('versions', 'read', 'publish', 'log', 'merge', 'gitEnvironment'),
  people: is.required(is.listOf(is.text, 1)),
  merge: is.rule(
    "true, false or 'approved'",
    (value) => typeof value === 'boolean' || value === 'approved',
  ),
  comments: is.oneOf('addressed', 'all'),
  rounds: is.integer(0, 1000),
  dailyBudgetUsd: is.number(0, 1_000_000),
  intervalMs: (value: unknown, name: string) =>
    typeof value === 'function' ? null : is.number(1, DAY_MS)(value, name),
  onStatus: is.function,
  onWarning: is.function,
  // The remaining options are validated by `codingAgent` and `fleet`.
  name: is.anything,
  repository: is.anything,
  agent: is.anything,
  remote: is.anything,
  concurrency: is.anything,
  reproduce: is.anything,
  candidates: is.anything,
  require: is.anything,
  evidence: is.anything,
  request: is.anything,
  maxCostUsd: is.anything,
  settings: is.anything,
};

/** Implements the public `watchFleet`, which `src/entry/coding-agents.ts` documents. */
export function watchFleet(options: WatchOptions): FleetDefinition {
  checkOptions<WatchOptions>('watchFleet', options, RULES);
  const {
    name = 'watch',
    tickets,
    forge,
    people,
    merge = false,
    comments = 'addressed',
    onStatus,
    onWarning,
    ...rest
  } = options;
  const {
    rounds = WATCH_DEFAULTS.rounds,
    maxCostUsd = WATCH_DEFAULTS.maxCostUsd,
    ...others
  } = rest;
  const {
    dailyBudgetUsd = WATCH_DEFAULTS.dailyBudgetUsd,
    intervalMs = WATCH_DEFAULTS.intervalMs,
    ...coding
  } = others;
  if (merge !== false && forge === undefined) {
    throw new InvalidOptionError('watchFleet: "merge" needs a "forge"');
  }
  const credentials = forge === undefined ? {} : { gitEnvironment: () => forge.gitEnvironment() };
  // The daily budget is set on the coding agent alone. A budget for the whole fleet would also
  // pause the agents that publish results and notice closed tickets.
  let opening: Promise<RunningFleet>;
  const coder = codingAgent('coder', {
    ...coding,
    ...credentials,
    maxCostUsd,
    maxRequestedCostUsd: BUDGET_USD_MAX,
    budget: { usd: dailyBudgetUsd, perMs: DAY_MS },
    download: async (source, bytesMax) => {
      const [owner, url] = JSON.parse(source) as ImageSource;
      const upload =
        typeof owner === 'number'
          ? forge?.download?.(owner, url, bytesMax)
          : tickets.download?.(owner, url, bytesMax);
      return (await upload)?.bytes ?? null;
    },
    supervisor: supervisor(() => service),
    onProgress: async ({ progressKey: [ticket, round] = [] }, progress, warning) => {
      if (round !== undefined) {
        await (await opening).send(Progressed, { ticket: ticket!, round, progress });
      }
      if (warning !== undefined) onWarning?.(warning);
    },
  });
  const service: Service = {
    tracker: tickets,
    forge: forge ?? null,
    hasForge: forge !== undefined,
    people: new Set(people.map((person) => person.toLowerCase())),
    base: options.base,
    merge,
    comments,
    rounds,
    maxCostUsd,
    ...(options.settings && { settings: options.settings }),
    coder,
    runVersions: () => coder.versions(),
    fleet: () => opening,
  };
  const pauseMs = typeof intervalMs === 'function' ? intervalMs : () => intervalMs;
  const definition = fleet({
    name,
    agents: [...watchAgents(service, pauseMs), coder],
    inputs: [Worked, Progressed],
    retention: { maxAgeMs: HISTORY_MS },
    keepOutputs: 1000,
    // A call carries the ticket's state, which depends on the settings. Changing those must not
    // make a dead letter of a merge.
    strictReplay: false,
    onOutput: ({ message }) => onStatus?.(message.data as unknown as TicketStatus),
  });
  const open: FleetDefinition['open'] = async (openOptions) => {
    const running = await (opening = definition.open(openOptions));
    const stopped = new AbortController();
    void pollUntil(stopped.signal, running, pauseMs());
    return {
      ...running,
      drain: (drain) => (stopped.abort(), running.drain(drain)),
      close: () => (stopped.abort(), running.close()),
    };
  };
  return Object.freeze({ ...definition, open });
}

/**
 * A poll interval that respects the services' rate limits. `repositoryCount` is the number of
 * repositories that use the same tokens.
 */
export function withinRateLimits(
  intervalMs: number,
  clients: readonly ServiceClient[],
  repositoryCount: number,
): () => number {
  return () =>
    Math.max(intervalMs, ...clients.map((client) => client.minimumIntervalMs() * repositoryCount));
}

/**
 * Polls until stopped. Only one poll is in flight, so none pile up during a halt or an outage. A
 * poll's idempotency key names the current interval of time. All nodes of a cluster therefore
 * compute the same key, and their polls are deduplicated.
 */
async function pollUntil(
  stopped: AbortSignal,
  running: RunningFleet,
  firstMs: number,
): Promise<void> {
  for (
    let pauseMs = firstMs, key = `start-${Date.now()}`;
    !stopped.aborted;
    key = `${pauseMs}-${Math.floor(Date.now() / pauseMs)}`
  ) {
    try {
      // The poll's result is the next pause. The empty `traceparent` starts a new trace for each
      // poll.
      pauseMs = await running.call(Poll, {}, { key: `poll-${key}`, traceparent: '' });
    } catch {
      // The fleet has logged the error, and the next poll compares everything again.
    }
    await sleep(pauseMs + 1, undefined, { signal: stopped, ref: false }).catch(() => {});
  }
}
