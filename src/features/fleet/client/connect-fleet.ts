/**
 * `connectFleet`. It loads the client on first use, because most programs that define a fleet never
 * connect to one.
 */
import { checkOptions, InvalidOptionError, is } from '../../../core/kernel/index.ts';
import { CLUSTER_RULES, type ClusterOptions } from '../cluster/options.ts';
import { aFleetName, stateDirectory } from '../names.ts';
import type { FleetClient } from './connect.ts';

const RECONNECT_MS = 30_000;

/**
 * The options of `connectFleet`. With `store`, it reaches a cluster from any machine: over `nats`,
 * or else through the database.
 */
export interface ConnectOptions extends Pick<ClusterOptions, 'store' | 'nats' | 'security'> {
  /** The fleet's state directory. Default: `SKEIN_HOME`, else the nearest `.skein` upwards. */
  readonly home?: string;
  /** The fleet's name. Default: the only fleet that is running. */
  readonly name?: string;
  /** How long to wait for the fleet to start or to come back, in milliseconds. Default: 30,000. */
  readonly timeoutMs?: number;
  /**
   * Connects even if the fleet is not running. While the fleet is down, `send` stores the message
   * for it and resolves with `queued`. Requires `name`. Default: false.
   */
  readonly queueWhenDown?: boolean;
}

/**
 * Connects to a fleet that `skein up` or another program runs on this machine, as the same user.
 * With the `store` option, it connects to a cluster instead.
 *
 * @throws SkeinError with the code `not-running` if the fleet does not answer within `timeoutMs`.
 * @example
 * const support = await connectFleet({ name: 'support' });
 * const { amount } = await support.call(Quote, { text: 'broken kettle' });
 */
export async function connectFleet(options: ConnectOptions = {}): Promise<FleetClient> {
  const rules = {
    store: CLUSTER_RULES.store,
    nats: CLUSTER_RULES.nats,
    security: CLUSTER_RULES.security,
  };
  checkOptions<ConnectOptions>('connectFleet', options, {
    home: is.path,
    name: aFleetName,
    timeoutMs: is.number(0),
    queueWhenDown: is.boolean,
    ...rules,
  });
  const { name, store, nats, security, timeoutMs = RECONNECT_MS } = options;
  if (store === undefined && nats !== undefined) {
    throw new InvalidOptionError('connectFleet: nats requires store');
  }
  if (store === undefined && security !== undefined) {
    throw new InvalidOptionError('connectFleet: security requires store');
  }
  const home = stateDirectory('connectFleet', options.home);
  const { createFleetClient } = await import('./connect.ts');
  if (options.queueWhenDown === true) {
    if (name === undefined) {
      throw new InvalidOptionError('connectFleet: queueWhenDown requires name');
    }
    const { connectQueueing } = await import('../backlog/client.ts');
    const queueing = await connectQueueing({ store, nats, security, fleet: name, home }, timeoutMs);
    await queueing.prepareTransactions();
    return createFleetClient(queueing.connection, home, queueing, queueing.queue);
  }
  if (store === undefined) {
    const { connectInHome } = await import('./connection.ts');
    return createFleetClient(await connectInHome(home, name, timeoutMs, timeoutMs), home);
  }
  const { connectToNodes } = await import('../cluster/fleet-connection.ts');
  const nodes = await connectToNodes(
    { store, nats, security, fleet: name, home },
    timeoutMs,
    timeoutMs,
  );
  await nodes.prepareTransactions();
  return createFleetClient(nodes.connection, home, undefined, nodes.queue);
}
