/** The durable store of a mesh's operations: a host of its own, with its own ledger, in the state directory or a cluster's database. */
import { join } from 'node:path';
import type { Json } from '../../../kernel/index.ts';
import { hostId } from '../../../platform/host-address.ts';
import { type HostOptions, openHost } from '../../../platform/open-host.ts';
import { fileBlobs } from '../../../runtime/embedded/index.ts';
import { loadPayload, storePayload } from '../../flow/payloads.ts';
import type { OperationStore } from './link.ts';
import { OPERATION_ROOM, OPERATION_TABLE, OperationRoom, StoreOperation } from './operation-room.ts';

export const OPERATIONS_REALM = 'actions';

export interface OperationLogOptions extends Pick<HostOptions, 'backend' | 'onFailed' | 'retention' | 'commands'> {
  readonly home: string;
  readonly fleet: string;
}

export interface OperationLog extends OperationStore {
  close(): Promise<void>;
}

export function operationDirectory(home: string, fleet: string): string {
  return join(home, 'hosts', hostId(OPERATIONS_REALM, fleet));
}

export async function openOperationLog({ fleet, ...options }: OperationLogOptions): Promise<OperationLog> {
  const rooms = [(): OperationRoom => new OperationRoom()];
  // It starts no effect, so no policy applies to it.
  const host = await openHost({ ...options, realm: OPERATIONS_REALM, name: fleet, rooms, peers: 'none', policy: null });
  const blobs = options.backend?.blobs ?? fileBlobs(join(operationDirectory(options.home, fleet), 'blobs'));
  const get = async (id: string): Promise<Json | null> => {
    const [found] = await host.read(OPERATION_ROOM, { table: OPERATION_TABLE, keys: [id] });
    return found === undefined ? null : loadPayload(blobs, found.value, `the operation ${id}`);
  };
  return {
    get,
    unfinished: async () => Promise.all(((await host.ask(OPERATION_ROOM, null)) as readonly string[]).map(get)),
    async put(id, record, how) {
      const stored = await storePayload(blobs, record, `the operation ${id}`);
      await host.say(StoreOperation, { id, record: stored, ...how }, { priority: 0 });
    },
    close: () => host.close(),
  };
}
