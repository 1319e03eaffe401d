/**
 * Implements `replayFlow`, a regression test of new agent code against a flow's history. Each
 * message that was completed runs again with its recorded state, time and step results, and the
 * outcomes are compared. Open messages are checked too. The journal is read page by page, and
 * nothing is emitted, stored or sent.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { aroundDifference } from '../../../../core/host/replay.ts';
import {
  canonicalJson,
  checkOptions,
  InvalidOptionError,
  is,
  type Json,
  errorMessage,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import { hostAddress } from '../../../../platform/host-address.ts';
import { fileBlobs } from '../../../../runtime/embedded/blobs.ts';
import { fromHistory, SqliteHistory } from '../../../../runtime/embedded/store/history/history.ts';
import { queryStore } from '../../../../runtime/embedded/store/reading.ts';
import type { Agent } from '../definition/agent.ts';
import { FLOW_REALM } from '../inspection/inspect.ts';
import { offlineBlobs } from './offline.ts';
import {
  checkOpenMessages,
  type OpenDifference,
  type OpenMessageStore,
} from '../inspection/open-messages.ts';
import { comparableOutcome } from './recording.ts';
import { readCompletions } from './replay-journal.ts';
import type { RunIo } from '../execution/run-services.ts';
import { refuseRemovedOptions } from '../../../../platform/removed-options.ts';

/** The result of `replayFlow`. */
export interface FlowReplayed {
  /** The number of messages that were replayed. */
  readonly messages: number;
  /** A hash of all recorded outputs, state changes and results, in order. */
  readonly before: string;
  /** The same hash for the replay. It equals `before` if nothing differs. */
  readonly after: string;
  /** The number of messages with a different outcome, including those of `failing`. */
  readonly differing: number;
  /** The first difference, or null. */
  readonly first: FlowDifference | null;
  /**
   * The unfinished messages that would fail with these agents. Absent if there are none, or if the
   * option `to` is set.
   */
  readonly failing?: readonly OpenDifference[];
  /**
   * The number of messages that were skipped because their input, state or steps are no longer in
   * the journal.
   */
  readonly missing: number;
  /**
   * If part of the range was pruned: the time before which messages are gone, in milliseconds since
   * the epoch.
   */
  readonly prunedBefore?: number;
}

/** A message whose replay differs from its record. */
export interface FlowDifference {
  /** The agent's name. */
  readonly agent: string;
  /** The type of the message. */
  readonly took: string;
  /** The id of the message. */
  readonly message: string;
  /** When the recorded attempt started, in milliseconds since the epoch. */
  readonly at: number;
  /** The recorded outcome, from shortly before the difference. */
  readonly expected: string;
  /** The same part of the replayed outcome. */
  readonly actual: string;
}

/** The options of `replayFlow`. */
export interface ReplayFlowOptions {
  /** The fleet's state directory. */
  readonly home: string;
  /** The fleet's name. */
  readonly name: string;
  /**
   * The agents to replay. Steps, waits and calls return their recorded results; any other side
   * effect of a handler happens again.
   */
  readonly agents: readonly Agent[];
  /**
   * Only messages that were completed at or after this time: a date, or milliseconds since the
   * epoch. Default: the first.
   */
  readonly from?: Date | number;
  /** Only messages that were completed before this time. Default: the last. */
  readonly to?: Date | number;
  /**
   * Run every message through its agent's canary version, whichever version handled it originally.
   * Default: false.
   */
  readonly canary?: boolean;
}

const aTime = is.rule('a valid Date, or milliseconds since the epoch', (value) =>
  Number.isFinite(value instanceof Date ? value.getTime() : value),
);

/**
 * Runs a flow's recorded messages through the given agents, with the recorded state, time and step
 * results, and compares the outcomes. Open messages are replayed as far as they have come. The
 * stored flow is not changed, and may be running.
 *
 * @throws InvalidOptionError if an option is invalid.
 * @throws StoreError if the flow has no readable store.
 * @example
 * const { differing, first } = await replayFlow({ home: '.skein', name: 'shop', agents: [bill], from: Date.now() - 3_600_000 });
 */
export function replayFlow(options: ReplayFlowOptions): Promise<FlowReplayed> {
  return replayWith(options, {});
}

/** `replayFlow` with `services`, which are what a fleet adds to the context of its handlers. */
export async function replayWith(
  options: ReplayFlowOptions,
  services: Pick<RunIo, 'services' | 'systemOutputs' | 'strictReplay'>,
): Promise<FlowReplayed> {
  refuseRemovedOptions('replayFlow', 'replay', options);
  checkOptions<ReplayFlowOptions>('replayFlow', options, {
    home: is.required(is.path),
    name: is.required(is.text),
    agents: is.required(is.listOf(is.rule('an agent', isAgent))),
    from: aTime,
    to: aTime,
    canary: is.boolean,
  });

  const { home, name, agents } = options;
  const range = {
    from: Number(options.from ?? 0),
    to: Number(options.to ?? Number.MAX_SAFE_INTEGER),
  };
  if (range.from > range.to) throw new InvalidOptionError('replayFlow: "from" is later than "to"');
  const useCanary = options.canary ?? false;

  const directory = join(home, 'hosts', hostAddress(FLOW_REALM, name).split('/')[1]!);
  const history = new SqliteHistory(join(directory, 'store.db'));
  const files = fileBlobs(join(directory, 'blobs'));
  const agentsByName = new Map(agents.map((each) => [each.plan.name, each]));
  const prunedBefore = await fromHistory<number>((done) => history.prunedBefore(done));

  const totals = { messages: 0, before: '', after: '', differing: 0, missing: 0 };
  let first: FlowDifference | null = null;
  for await (const completion of readCompletions(history, {
    ...range,
    agents: new Set(agentsByName.keys()),
    prunedBefore,
  })) {
    if (completion === null) {
      totals.missing += 1;
      continue;
    }

    const { agent, payload, idempotencyKey, said: recorded } = completion;
    const { plan, run } = agentsByName.get(agent)!;
    const version = useCanary && plan.canary !== undefined ? { edition: plan.canary.version } : {};
    const blobs = offlineBlobs(files);
    const replayed = await run(
      { ...payload, ...version },
      { ...services, idempotencyKey, signal: new AbortController().signal, blobs },
    ).then(
      (outcome) => comparableOutcome(outcome, payload, blobs),
      (error: unknown) => ({ threw: errorMessage(error) }),
    );

    const expected = canonicalJson(await comparableOutcome(recorded, payload, blobs));
    const actual = canonicalJson(replayed);
    totals.messages += 1;
    totals.before = sha256Hex(totals.before + expected);
    totals.after = sha256Hex(totals.after + actual);
    if (expected === actual) continue;
    totals.differing += 1;
    const { id: message, type: inputType } = payload.message;
    first ??= {
      agent,
      took: inputType,
      message,
      at: payload.now,
      ...aroundDifference(expected, actual),
    };
  }

  const store: OpenMessageStore = {
    host: hostAddress(FLOW_REALM, name).slice('host:'.length),
    blobs: files,
    records: async (query) =>
      queryStore(join(directory, 'store.db'), [query])[0]!.map(({ key, value }) => ({
        key,
        value: JSON.parse(value) as Json,
      })),
  };
  const { failing } =
    options.to === undefined
      ? await checkOpenMessages(store, agents, services, false)
      : { failing: [] };
  totals.differing += failing.length;

  return {
    ...totals,
    first,
    ...(failing.length === 0 ? {} : { failing }),
    ...(prunedBefore > range.from ? { prunedBefore } : {}),
  };
}

/** The agents that a module exports, alone or in lists. Rejects as `import` does. */
export async function importAgents(file: string): Promise<readonly Agent[]> {
  return exportedAgents(
    (await import(pathToFileURL(file).href)) as Readonly<Record<string, unknown>>,
  );
}

export function exportedAgents(exported: Readonly<Record<string, unknown>>): readonly Agent[] {
  return [...new Set(Object.values(exported).flat().filter(isAgent))];
}

function isAgent(one: unknown): one is Agent {
  return (
    typeof one === 'object' &&
    one !== null &&
    'plan' in one &&
    'run' in one &&
    typeof one.run === 'function'
  );
}
