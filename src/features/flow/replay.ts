/**
 * What a flow did, once more through agents of this build: each message that an agent was done with, with what it remembered and the time of
 * then, compared with what it said then. From the journal of its host; nothing is said, kept or sent. Who asks outside is left out by whoever
 * calls this, or would ask again.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { aroundDifference } from '../../host/index.ts';
import { type AgentPayload, FLOW_ROOM, type Said } from './core/index.ts';
import { canonicalJson, sha256Hex } from '../../kernel/index.ts';
import { readJournal } from '../../runtime/embedded/index.ts';
import type { Agent } from './agent.ts';
import { eitherName } from './aliases.ts';
import { FLOW_REALM } from './inspect.ts';
import { hostAddress } from '../../platform/host-address.ts';

export interface FlowReplayed {
  /** Messages that went through these agents again. */
  readonly messages: number;
  /** Over all that they said and remembered, in the order of then. */
  readonly before: string;
  /** The same for this time: equal hashes are equal decisions. */
  readonly after: string;
  readonly differing: number;
  readonly first: FlowDifference | null;
  /** Messages whose record is gone: the journal of a host has a bound. */
  readonly missing: number;
}
export interface FlowDifference {
  readonly agent: string;
  /** Type and id of the message at hand, and when it was. */
  readonly took: string;
  readonly message: string;
  readonly at: number;
  /** Where they begin to differ. */
  readonly expected: string;
  readonly actual: string;
}

interface Done {
  readonly agent: string;
  readonly payload: AgentPayload;
  readonly idempotencyKey: string;
  readonly said: Said;
}

/** The options of `replayFlow`. */
export interface ReplayFlowOptions {
  /** The state directory that was passed to `openFlow`. */
  readonly home: string;
  /** The flow's name. */
  readonly name: string;
  /** The agents to replay. Their handlers really run, so leave out any with side effects. */
  readonly agents: readonly Agent[];
  /** Run every message through its agent's canary version, whichever version handled it originally. Default: false. */
  readonly canary?: boolean;
  /** @deprecated Use `canary`. */
  readonly next?: boolean;
}

/**
 * Runs a flow's recorded messages through the given agents, with the recorded state and time, and compares the results. The stored
 * flow is not changed.
 *
 * @throws StoreError if the flow has no readable store.
 * @example
 * const { differing, first } = await replayFlow({ home: '.skein', name: 'shop', agents: [bill] });
 */
export async function replayFlow(options: ReplayFlowOptions): Promise<FlowReplayed> {
  const { home, name, agents } = options;
  const next = eitherName('replayFlow', options, 'canary', 'next') ?? false;
  const [, host = ''] = hostAddress(FLOW_REALM, name).split('/');
  const known = new Map(agents.map((each) => [each.plan.name, each]));
  const { done, missing } = doneBy(join(home, 'hosts', host, 'store.db'), known);
  let [before, after, differing] = ['', '', 0];
  let first: FlowDifference | null = null;
  for (const { agent, payload, idempotencyKey, said } of done) {
    const io = { idempotencyKey, signal: new AbortController().signal };
    const { plan, run } = known.get(agent)!;
    const edition = next && plan.next !== undefined ? { edition: plan.next.edition } : {};
    // oxlint-disable-next-line no-await-in-loop -- in the order of then
    const again = await run({ ...payload, ...edition }, io).catch((error: Error) => ({ threw: error.message }));
    const [expected, actual] = [canonicalJson(said), canonicalJson(again)];
    before = sha256Hex(before + expected);
    after = sha256Hex(after + actual);
    if (expected === actual) continue;
    differing += 1;
    const { id: message, type: took } = payload.message;
    first ??= { agent, took, message, at: payload.now, ...aroundDifference(expected, actual) };
  }
  return { messages: done.length, before, after, differing, first, missing };
}

/** What a module exports of agents, alone or in lists. Rejects as `import` does. */
export async function agentsIn(file: string): Promise<readonly Agent[]> {
  const exported = Object.values((await import(pathToFileURL(file).href)) as Readonly<Record<string, unknown>>);
  const isAgent = (one: unknown): one is Agent =>
    typeof one === 'object' && one !== null && 'plan' in one && 'run' in one && typeof one.run === 'function';
  return [...new Set(exported.flat().filter(isAgent))];
}

/** An intent stands in the records of an earlier commit than its outcome. */
function doneBy(path: string, agents: ReadonlyMap<string, Agent>): { readonly done: readonly Done[]; readonly missing: number } {
  const begun = new Map<string, Pick<Done, 'payload' | 'idempotencyKey'>>();
  const done: Done[] = [];
  let missing = 0;
  for (const { inputs, writes } of readJournal(path).flatMap(({ commits }) => commits)) {
    for (const { room, input } of inputs) {
      if (room !== FLOW_ROOM || input.kind !== 'activity' || input.outcome.status !== 'done') continue;
      const agent = input.key.slice(0, input.key.indexOf('/'));
      if (!agents.has(agent)) continue;
      const intent = begun.get(`${FLOW_ROOM}/${input.key}`);
      if (intent === undefined) missing += 1;
      else done.push({ agent, ...intent, said: input.outcome.value as Said });
      begun.delete(`${FLOW_ROOM}/${input.key}`);
    }
    for (const { room, table, key, value } of writes)
      if (room === 'host' && table === 'activity' && value !== null) {
        const { payload, idempotencyKey } = JSON.parse(value) as Done;
        begun.set(key, { payload, idempotencyKey });
      }
  }
  return { done, missing };
}
