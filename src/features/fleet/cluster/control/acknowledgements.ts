/**
 * Records and collects the acknowledgements that the nodes of a cluster give for a halt. They are
 * database rows, so halting works without NATS. A halt is identified by its epoch, its sequence
 * number in the cluster's halt log.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { haltAnswers } from '../../../../platform/halt/leases.ts';
import { type HaltResult, type HaltRegister, isAlive } from '../../../../runtime/embedded/index.ts';
import type { Queryable } from '../../../../runtime/postgres/index.ts';

const WAIT_MS = 5000;
const POLL_MS = 50;

/** What a halt did on one node: the work that it `stopped`, and the work that is `left` running. */
interface Acknowledgement extends HaltResult {
  /**
   * Null if the halt's scope matches something on the node. Otherwise the scope may be mistyped,
   * and this lists the scopes that do exist there.
   */
  readonly unknown: readonly string[] | null;
}

export interface NodeAnswer extends Acknowledgement {
  readonly fleet: string;
  readonly node: string;
  readonly state: 'acknowledged' | 'silent';
  /** Whether the node's lease has expired, in which case it starts no work anyway. */
  readonly leaseExpired: boolean;
  readonly leaseMs: number;
}

/**
 * Returns a function that writes an acknowledgement for each cluster halt that has taken effect on
 * this node. It resolves with false while a halt is still taking effect.
 *
 * `register` is the node's local halt log. Its `followed` is a copy of the cluster's log. A cluster
 * halt has a different epoch in the local log, which `hereOf` looks up.
 */
export function createHaltAcknowledger(
  database: Queryable,
  register: HaltRegister,
  fleet: string,
  node: string,
): () => Promise<boolean> {
  const haltResultOf = haltAnswers(register);
  const acknowledgedEpochs = new Set<number>();
  return async () => {
    const log = register.read();
    let isComplete = true;
    for (const { order } of log.followed!.inForce(null)) {
      const localEpoch = log.hereOf(order.epoch)!;
      if (acknowledgedEpochs.has(localEpoch)) continue;
      const result = haltResultOf(localEpoch);
      isComplete &&= result !== null;
      if (result === null) continue;
      const answer: Acknowledgement = {
        ...result,
        unknown: result.stopped.length > 0 ? null : scopesIfUnmatched(register, order.scope),
      };
      const values = [order.epoch, fleet, node, JSON.stringify(answer)];
      await database.query(
        'INSERT INTO skein.control_ack VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING',
        values,
      );
      acknowledgedEpochs.add(localEpoch);
    }
    return isComplete;
  };
}

/**
 * Waits until all live nodes have acknowledged the halt, for at most five seconds. Returns an entry
 * for every node of every fleet in the database.
 */
export async function awaitAcknowledgements(
  database: Queryable,
  epoch: number,
): Promise<NodeAnswer[]> {
  const query = `SELECT n.fleet, n.name AS node, n.expires_at < now() AS "leaseExpired", f.lease_ms AS "leaseMs", a.answer
    FROM skein.cluster_node n JOIN skein.cluster_fleet f ON f.name = n.fleet
    LEFT JOIN skein.control_ack a ON (a.epoch, a.fleet, a.node) = ($1::integer, n.fleet, n.name) ORDER BY n.fleet, n.name`;
  type Row = Omit<NodeAnswer, keyof Acknowledgement | 'state'> & { readonly answer: string | null };
  for (const deadline = performance.now() + WAIT_MS; ; await sleep(POLL_MS)) {
    const isLate = performance.now() >= deadline;
    const rows = await database.query<Row>(query, [epoch]);
    if (!isLate && rows.some(({ answer, leaseExpired }) => answer === null && !leaseExpired)) {
      continue;
    }
    return rows.map(({ answer, ...row }) =>
      answer === null
        ? { ...row, state: 'silent', stopped: [], left: [], unknown: null }
        : { ...row, state: 'acknowledged', ...(JSON.parse(answer) as Acknowledgement) },
    );
  }
}

/** The nodes that `awaitAcknowledgements` would list. */
export function nodesToAsk(
  database: Queryable,
): Promise<readonly Pick<NodeAnswer, 'fleet' | 'node' | 'leaseExpired'>[]> {
  return database.query<{ fleet: string; node: string; leaseExpired: boolean }>(
    'SELECT fleet, name AS node, expires_at < now() AS "leaseExpired" FROM skein.cluster_node ORDER BY fleet, name',
  );
}

/**
 * Returns null if `scope` matches something that a live process on this node has registered.
 * Otherwise returns the registered scopes, without those of Skein's internal actors, system agents
 * and unnamed hosts.
 */
function scopesIfUnmatched(register: HaltRegister, scope: string): string[] | null {
  const present = register.present().filter(({ process }) => isAlive(process));
  const known = new Set(
    present.flatMap(({ scopes, activityScopes = [] }) => [...scopes, ...activityScopes]),
  );
  if (scope === 'global' || known.has(scope)) return null;
  return [...known].filter(
    (one) => !/^room\/|[:/]skein-|^host\/(?:[^/]+\/)?[\da-f]{12}$/.test(one),
  );
}
