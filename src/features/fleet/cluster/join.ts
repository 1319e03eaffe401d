/**
 * Makes this process a node of a cluster: connects to PostgreSQL and NATS, opens the command socket
 * in the state directory, and adds the node to the roster, the database's table of nodes.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import {
  checkOtherFleets,
  lockOutHistoryReaders,
} from '../../../migrations/features/fleet/cluster/features.ts';
import { askHost, serveCommands } from '../../../platform/host-commands.ts';
import { StoreError } from '../../../core/ports/index.ts';
import {
  type ControlAnswer,
  type ControlServer,
  createStateDirectory,
} from '../../../runtime/embedded/index.ts';
import { OutageError } from '../../../runtime/postgres/index.ts';
import { socketRequest } from '../client/socket-request.ts';
import { checkDatabase, enterRoster } from './admission.ts';
import { openDatabase } from './client.ts';
import { readRecord, recordPath, touchRecord, writeRecord } from './node-record.ts';
import { Mailbox } from './mailbox.ts';
import { Messenger, NatsMessenger } from './messenger.ts';
import { initialNodeEntry, Node } from './node.ts';
import type { ClusterEvent, ClusterOptions } from './options.ts';
import { isLive, readRoster } from './roster.ts';
import { admitNode, recordedSecurity } from './security/admit.ts';
import { withNatsSecurity } from './security/transport.ts';
import { ensureFleetSettings } from './settings.ts';

const ASK_AGAIN_MS = 250;
/** The lower bound of the query timeout on the connection that renews the node's lease. */
const RENEWAL_MS_MIN = 2000;

export interface JoinOptions extends ClusterOptions {
  readonly store: string;
  readonly fleet: string;
  /** The absolute path of the node's state directory. */
  readonly home: string;
  /**
   * The message fields that the fleet's contracts mark as `encrypted`, that is, to be encrypted at
   * rest.
   */
  readonly encryptedFields?: readonly string[];
  readonly onEvent?: ((event: ClusterEvent) => void) | undefined;
  /** Ends the wait for a node that works alone. */
  readonly signal?: AbortSignal;
  /** Called once PostgreSQL has answered. */
  readonly onConnected?: (() => void) | undefined;
  /** Called if the node cannot continue and must be closed. */
  readonly onFailed?: (error: Error) => void;
}

/**
 * Joins the cluster and returns the running node. If a step fails, everything that was opened so
 * far is closed.
 */
export async function joinCluster(options: JoinOptions): Promise<Node> {
  const {
    store,
    regionStores,
    nats,
    home,
    security = {},
    onEvent = () => {},
    onFailed = () => {},
  } = options;
  const opened: { close(): Promise<void> }[] = [];
  const closeLater = <T extends (typeof opened)[number]>(part: T): T => (opened.push(part), part);
  const disconnect = async (): Promise<void> =>
    void (await Promise.allSettled(opened.splice(0).map((part) => part.close())));
  let node: Node | null = null;
  try {
    // The record that the node's previous process left in the state directory. A `session` is the
    // id of one process lifetime.
    const previousRecord = readRecord(home, options.fleet);
    const name = options.node ?? previousRecord?.node ?? newName();
    const session = randomUUID();
    const warn = (detail: string): void =>
      node === null
        ? onEvent({ kind: 'cluster', change: 'notice', level: 'warn', node: name, detail })
        : node.report('warn', detail);
    const database = closeLater(await openDatabase(store, security, { onConnectionLimit: warn }));
    options.onConnected?.();
    closeLater(await serveNodeSocket(home, options.fleet, () => node));
    await checkDatabase(database, warn);
    const fleet = await ensureFleetSettings(database, options.fleet, options);
    await checkOtherFleets(database, fleet.name);
    const admission = closeLater(
      await admitNode({
        database,
        fleet: fleet.name,
        name,
        session,
        directory: dirname(recordPath(home, fleet.name)),
        security,
        fields: options.encryptedFields ?? [],
        onWarning: warn,
        onFailed,
      }),
    );
    // `admitNode` has checked the node's credentials. `seal` encrypts messages between nodes,
    // `cipher` encrypts stored data, and `spiffeId` is the identity in the node's certificate.
    const { seal, cipher, spiffeId } = admission;
    const messenger =
      nats === undefined
        ? null
        : closeLater(await NatsMessenger.connect(withNatsSecurity(nats, security), fleet, seal));
    const answer = async (envelope: string): Promise<string> => node?.receive(envelope) ?? 'null';
    await messenger?.serve(session, answer);
    if (messenger?.problem != null) throw new SkeinError('unreachable', messenger.problem);
    const queryMs = Math.max(RENEWAL_MS_MIN, fleet.leaseMs / 3);
    // The node renews its lease over a dedicated connection, so that commits cannot delay the
    // renewal.
    const heartbeatDatabase = closeLater(
      await openDatabase(store, security, { connections: 1, queryMs, onConnectionLimit: warn }),
    );
    const mail = closeLater(new Messenger(new Mailbox(database, heartbeatDatabase), seal));
    const parts = {
      name,
      session,
      home,
      labels: { ...options.labels },
      fleet,
      database,
      heartbeatDatabase,
      nats: messenger,
      mail,
      cipher,
      spiffeId,
    };
    await enterRoster(database, fleet, initialNodeEntry(parts), previousRecord?.session ?? null, {
      signal: options.signal,
      onWait: (detail) =>
        onEvent({ kind: 'cluster', change: 'notice', level: 'info', node: name, detail }),
      onBlocked(detail) {
        if (options.onEvent === undefined) process.emitWarning(detail, 'SkeinWarning');
        onEvent({ kind: 'cluster', change: 'waiting', level: 'info', node: name, detail });
      },
    });
    await mail.serve(session, answer);
    node = new Node(
      { ...parts, onEvent, onFailed, disconnect },
      await readRoster(database, fleet.name),
    );
    writeRecord(home, {
      fleet: fleet.name,
      node: name,
      session,
      store,
      regionStores,
      nats,
      security: recordedSecurity(security),
    });
    node.monitor({ degraded: () => admission.problems() });
    await node.renew();
    if (messenger !== null) await checkReachable(node, messenger.name);
    await lockOutHistoryReaders(database);
    node.emit(
      'joined',
      'info',
      `joined the fleet ${fleet.name} as the node ${name}, in PostgreSQL at ${database.name}`,
    );
    return node;
  } catch (error) {
    await (node?.close() ?? disconnect());
    throw node?.watch.hasStopped === true
      ? new OutageError('the database changed while the node joined', error)
      : error;
  }
}

/**
 * Opens the node's command socket. The socket also acts as a lock against a second node of the
 * fleet in the same state directory.
 */
async function serveNodeSocket(
  home: string,
  fleet: string,
  node: () => Node | null,
): Promise<ControlServer> {
  const path = recordPath(home, fleet);
  createStateDirectory(home);
  touchRecord(path);
  const starting: ControlAnswer = { ok: false, detail: 'the node is starting' };
  try {
    return await serveCommands(path, {
      pid: async () => ({ ok: true, pid: process.pid }),
      fleet: async (request) => node()?.answer(request) ?? starting,
      async envelope(request) {
        const answer = await node()?.receive(
          JSON.stringify(await socketRequest(dirname(path), request)),
        );
        return answer === undefined
          ? starting
          : { ok: true, answer: JSON.parse(answer) as unknown };
      },
    });
  } catch (error) {
    const other = await askHost(path, { verb: 'pid' });
    if (typeof other === 'string' || !other.ok) throw error;
    throw new StoreError(
      'busy',
      `a node of the fleet ${fleet} is running in process ${String(other['pid'])}`,
      { cause: error },
    );
  }
}

/**
 * Throws unless at least one live peer answers over NATS. Nodes on unconnected NATS servers would
 * each accept work that they cannot deliver to the others.
 */
async function checkReachable(
  node: Node,
  servers: string,
  since = performance.now(),
): Promise<void> {
  const peers = (): string[] =>
    node.view.nodes
      .filter((one) => isLive(one) && one.nats === 'up' && one.name !== node.name)
      .map(({ name }) => name);
  const pingedPeers = peers();
  if (pingedPeers.length === 0) return;
  // Within two lease periods, the roster shows whether a peer has died or lost its connection to
  // NATS. Such a peer is not expected to answer.
  const timeoutMs = 2 * node.fleet.leaseMs;
  const answered = new AbortController();
  try {
    await Promise.any(
      pingedPeers.map((name) =>
        node.ask({ node: name }, { verb: 'ping' }, { timeoutMs, signal: answered.signal }),
      ),
    );
  } catch (error) {
    const silentPeerIndex = pingedPeers.findIndex((name) => peers().includes(name));
    if (silentPeerIndex === -1) return;
    // A request to a node that has just died or restarted fails at once, so try again until the
    // timeout.
    if (performance.now() - since < timeoutMs - ASK_AGAIN_MS) {
      return await sleep(ASK_AGAIN_MS).then(() => checkReachable(node, servers, since));
    }
    const why = errorMessage((error as AggregateError).errors[silentPeerIndex]);
    throw new SkeinError(
      'unreachable',
      `${why}; check that it uses the same NATS cluster and account as this node (${servers})`,
    );
  } finally {
    answered.abort();
  }
}

function newName(): string {
  const machine = /[A-Za-z0-9][\w-]{0,63}/.exec(hostname())?.[0] ?? 'node';
  return `${machine}-${randomBytes(2).toString('hex')}`;
}
