/**
 * Connects a process that is not a node, such as the CLI, to a cluster. It opens the database at
 * once, and connects to NATS only when it first sends a request to a node that it cannot reach over
 * a local socket. Without NATS, requests go through the database.
 */
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import type { Database, DatabaseOptions, FleetStores } from '../../../runtime/postgres/index.ts';
import { askSocket } from '../client/socket-request.ts';
import { Asker, type EnvelopeTransport } from './asker.ts';
import { describeOutdated, isOutdated } from './format.ts';
import { readRecord, recordPath } from './node-record.ts';
import { Mailbox } from './mailbox.ts';
import { Messenger, NatsMessenger } from './messenger.ts';
import type { RegionUrls } from './options.ts';
import { RegionStores } from './regions/stores.ts';
import { readRoster } from './roster.ts';
import { Keyring } from './security/keyring.ts';
import { openSeal } from './security/message-key.ts';
import type { SecurityOptions } from './security/options.ts';
import { openSecureDatabase, withNatsSecurity } from './security/transport.ts';
import { findStoredFleet } from './settings.ts';
import type { ClusterAddress, ClusterLink, MessageSeal } from './types.ts';

const SOCKET_MS = 60_000;

export interface ConnectClusterOptions extends ClusterAddress {
  /** Default: the only fleet of the database. */
  readonly fleet?: string | undefined;
  /**
   * A state directory. If a node runs in this directory, the client reaches that node over its Unix
   * socket instead of NATS.
   */
  readonly home?: string | undefined;
  readonly regionStores?: RegionUrls | undefined;
}

/**
 * A connection to a cluster (`ClusterLink`) that can also read the regional databases, in which a
 * fleet may keep the data of particular regions.
 */
export interface ClusterClient extends ClusterLink {
  /**
   * The fleet's main and regional databases. They are looked up at the first call and then cached.
   */
  stores(): Promise<FleetStores>;
}

export async function connectCluster(options: ConnectClusterOptions): Promise<ClusterClient> {
  const { store, nats, home, security = {} } = options;
  const database = await openDatabase(store, security, { connections: 4 });
  try {
    const fleet = await findStoredFleet(database, options.fleet);
    const cipher = (): Promise<Keyring | null> =>
      Keyring.open(database, fleet.name, security.keySource);
    let connecting: Promise<NatsMessenger> | null = null;
    let messenger: NatsMessenger | null = null;
    const mailbox = new Mailbox(database);
    let seal: MessageSeal | undefined;
    let sealing: Promise<MessageSeal> | null = null;
    // If the target node runs in `home`, use its command socket. The node's record in that
    // directory names its process (`session`). Otherwise connect to NATS, where `openSeal` provides
    // the key that encrypts requests.
    const transport: EnvelopeTransport = async (node, envelope, signal) => {
      if (isOutdated(node)) throw noRoute(describeOutdated(node));
      if (home !== undefined && readRecord(home, fleet.name)?.session === node.session) {
        const reply = await askSocket(
          recordPath(home, fleet.name),
          'envelope',
          JSON.parse(envelope),
          SOCKET_MS,
        );
        return typeof reply !== 'string' && reply.ok ? JSON.stringify(reply['answer']) : null;
      }
      if (nats === undefined || node.nats === 'none') {
        try {
          seal ??= await (sealing ??= cipher()
            .then((keyring) => openSeal(database, fleet.name, keyring))
            .finally(() => (sealing = null)));
          return await new Messenger(mailbox, seal).send(node, envelope, signal);
        } catch (error) {
          const isTemporary =
            error instanceof SkeinError && (error.retryable || error.code === 'unreachable');
          throw isTemporary ? error : noRoute(errorMessage(error));
        }
      }
      connecting ??= (async () =>
        NatsMessenger.connect(
          withNatsSecurity(nats, security),
          fleet,
          await openSeal(database, fleet.name, await cipher()),
        ))();
      messenger ??= await connecting.catch((error: Error) => {
        connecting = null;
        // The key is read from the database, which may be restarting.
        throw error instanceof SkeinError && error.retryable ? error : noRoute(error.message);
      });
      return messenger.send(node, envelope, signal);
    };
    const asker = new Asker(
      database,
      fleet,
      await readRoster(database, fleet.name),
      transport,
      () => messenger?.problem ?? null,
    );
    const regions = new RegionStores(database, fleet, options.regionStores, (url) =>
      openDatabase(url, security, { connections: 4 }),
    );
    let stores: Promise<FleetStores> | null = null;
    let closing: Promise<unknown> | null = null;
    return {
      database,
      fleet,
      cipher,
      stores: () => (stores ??= regions.read()),
      nodes: async () => (await asker.read()).nodes,
      owners: async () => (await asker.read()).owners,
      ask: (target, request, askOptions) => asker.ask(target, request, askOptions),
      async close() {
        asker.close();
        await (closing ??= Promise.all([
          database.close(),
          regions.close(),
          connecting?.then((one) => one.close()).catch(() => {}),
        ]));
      },
    };
  } catch (error) {
    await database.close();
    throw error;
  }
}

export function openDatabase(
  url: string,
  security: SecurityOptions,
  pool: Pick<DatabaseOptions, 'connections' | 'queryMs' | 'onConnectionLimit'> = {},
): Promise<Database> {
  return openSecureDatabase({ url, ...pool }, security);
}

function noRoute(message: string): SkeinError {
  return new SkeinError('no-route', message);
}
