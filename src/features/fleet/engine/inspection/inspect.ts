/**
 * Inspects flows from another process, for the CLI. Reads each flow's status from its store,
 * whether or not the flow is running, and promotes or rolls back a canary. A running flow receives
 * that decision as a command. For a stopped flow it is written to the store, and applies when the
 * flow next opens.
 */
import { existsSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type ReleaseDecision, decideRelease, RELEASE_TABLE } from '../core/canary.ts';
import { FLOW_ACTOR } from '../core/plan.ts';
import { type FlowStatus, readStatus, STATUS_TABLES } from '../core/reports/status.ts';
import { canonicalJson, type Json } from '../../../../core/kernel/index.ts';
import { StoreError, type StoredWrite } from '../../../../core/ports/store.ts';
import { readStoreStatus, readStore } from '../../../../runtime/embedded/store/reading.ts';
import { countByAudience } from '../../../../platform/dead-letters.ts';
import { hostAddress } from '../../../../platform/host-address.ts';
import { askHost, changeStored } from '../../../../platform/host-commands.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import { parseRecordValue } from '../../../../core/ports/tables.ts';
import { type FlowHalt, readFlowHalt } from './halt-state.ts';

export const FLOW_REALM = 'flow';

export interface FlowSnapshot {
  readonly name: string;
  /** The id of the process that has the flow open, or null if none has. */
  readonly pid: number | null;
  /** The halt that covers the flow. Null if there is none, or if the flow is not running. */
  readonly halt: FlowHalt | null;
  /** The time of the last commit, on the host's clock. */
  readonly asOf: number;
  readonly status: FlowStatus;
  /** The number of dead letters that were neither retried nor dropped, by agent. */
  readonly letters: Readonly<Record<string, number>>;
}

const TABLES = STATUS_TABLES.map((table) => [FLOW_ACTOR, table] as const);

/**
 * Reads all flows of the state directory `home`, sorted by name. `unreadable` has an error message
 * for each store that cannot be read.
 */
export function readFlows(home: string): {
  readonly flows: readonly FlowSnapshot[];
  readonly unreadable: readonly string[];
} {
  const directory = join(home, 'hosts');
  const flows: FlowSnapshot[] = [];
  const unreadable: string[] = [];
  for (const host of existsSync(directory) ? readdirSync(directory) : []) {
    try {
      const store = join(directory, host, 'store.db');
      const flow =
        existsSync(store) && readStoreStatus(store)?.realm === FLOW_REALM
          ? readFlow(home, store)
          : null;
      if (flow !== null) flows.push(flow);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      unreadable.push(error.message);
    }
  }
  return { flows: flows.toSorted((a, b) => (a.name < b.name ? -1 : 1)), unreadable };
}

/** Returns null if the flow was never opened. Throws `StoreError`. */
function readFlow(home: string, store: string): FlowSnapshot | null {
  const { records, owner: pid, asOf } = readStore(store, TABLES);
  const flowRecords = records.map((one) => ({ ...one, value: JSON.parse(one.value) as Json }));
  const stored = readStatus(flowRecords);
  if (stored === null) return null;
  const halt = pid === null ? null : readFlowHalt(home, `host ${FLOW_REALM}/${stored.name}`);
  return { ...stored, pid, halt, asOf, letters: lettersByAgent(store) };
}

export function lettersByAgent(store: string): Record<string, number> {
  const letters: Record<string, number> = {};
  for (const [audience, count] of countByAudience(store)) {
    letters[basename(audience)] = (letters[basename(audience)] ?? 0) + count;
  }
  return letters;
}

function storePath(home: string, name: string): string {
  return join(home, 'hosts', basename(hostAddress(FLOW_REALM, name)), 'store.db');
}

/**
 * When a canary decision takes effect: at once (`live`), or when the flow is next opened (`noted`).
 */
export type CanaryDecisionEffect = 'live' | 'noted';

/** Promotes or rolls back a canary version of an agent. `by` names the operator. */
export async function decideCanary(
  home: string,
  name: string,
  { agent, version }: { readonly agent: string; readonly version: string },
  to: ReleaseDecision,
  by: string,
): Promise<Outcome<CanaryDecisionEffect>> {
  const nextCommand = `skein flow show ${name}`;
  const store = storePath(home, name);
  const answer = await askHost(store, { verb: 'decide', agent, edition: version, to, by });
  // A string means that no host has answered. The decision is then written to the canary's record
  // in the store.
  if (typeof answer !== 'string') {
    return answer.ok
      ? { ok: true, value: 'live' }
      : refuse({ kind: 'refused', what: answer.detail, next: nextCommand });
  }
  try {
    await changeStored(store, (records, now) => {
      const record = records.find(
        (one) => one.actor === FLOW_ACTOR && one.table === RELEASE_TABLE && one.key === agent,
      );
      const release = record === undefined ? null : parseRecordValue(RELEASE_TABLE, record.value);
      if (release?.edition !== version) return null;
      const decided = decideRelease(release, to, `decided by ${by}`, now);
      if (decided === null) return null;
      return {
        write: { ...(record as StoredWrite), value: canonicalJson(decided) },
        body: { agent, release: decided as unknown as Json },
        causation: null,
      };
    });
    return { ok: true, value: 'noted' };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse({ kind: 'refused', what: error.message, next: nextCommand });
  }
}
