/** Encrypts a node's replica of the memory under the fleet's master key. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { hostId } from '../../../../platform/host-address.ts';
import { masterKey } from '../../../../runtime/embedded/crypto/key-source.ts';
import { rebuildStore } from '../../../../runtime/embedded/store/pruning/prune-closed.ts';
import {
  addClusterKey,
  readClusterKey,
  unlockClusterKey,
  writeClusterKey,
} from '../../../memory/cluster-key.ts';
import { MEMORY_REALM } from '../../../memory/location.ts';
import { rekeyMemory } from '../../../memory/maintenance.ts';
import { resolvePassphrase } from '../../../memory/names.ts';
import { readRecord } from '../node-record.ts';
import type { ClusterNode } from '../types.ts';
import { firstDataKey } from './keyring.ts';

/**
 * Gives the replica `host` its key, and encrypts what it has stored without one. Call it before
 * opening the replica. The key file marks the encryption as pending until it is complete, so an
 * interrupted run is repeated. A replica that has a passphrase, such as `SKEIN_MEMORY_KEY`, keeps
 * it.
 *
 * Until the returned function is called, the key file follows rotations of the master key.
 */
export async function encryptReplica(node: ClusterNode, host: string): Promise<() => void> {
  const { home, database, fleet } = node;
  const place = { home, host };
  const source = readRecord(home, fleet.name)?.security?.keySource;
  const known = readClusterKey(place);
  const first = await firstDataKey(database, fleet.name);
  if (source === undefined || first === null) return () => {};
  if (
    known === null &&
    (resolvePassphrase(place) !== '' || existsSync(join(home, 'memory', `${host}.keys`)))
  ) {
    return () => {};
  }

  const key = await masterKey(source).unwrap(first.wrapped);
  if (key === null) {
    throw new Error(
      `the master key of the fleet ${fleet.name} was replaced while the node started: start it with the new one`,
    );
  }
  const id = addClusterKey(key);
  const store = join(home, 'hosts', hostId(MEMORY_REALM, host), 'store.db');
  // A replica that was encrypted for another database keeps that database's key.
  const isOurs = (known?.id ?? id) === id;
  let file = isOurs
    ? {
        id,
        sources: [source],
        wrapped: first.wrapped,
        hasPlainText: known?.hasPlainText ?? existsSync(store),
      }
    : known!;
  writeClusterKey(place, file);
  await unlockClusterKey(place, source);
  if (file.hasPlainText) {
    node.report('info', `encrypting the replica ${host}`);
    await rekeyMemory(place, null);
    rebuildStore(store); // free pages still have the plain text
    writeClusterKey(place, (file = { ...file, hasPlainText: false }));
  }
  if (!isOurs) return () => {};

  let isFollowing = true;
  let reported = '';
  const follow = async (): Promise<void> => {
    // The node reports outages itself.
    const now = await firstDataKey(database, fleet.name).catch(() => null);
    if (!isFollowing || now === null || now.wrapped === file.wrapped) return;
    const rewrapped = { ...file, sources: [source, now.source], wrapped: now.wrapped };
    writeClusterKey(place, rewrapped);
    file = rewrapped;
  };
  const report = (error: unknown): void => {
    if (reported !== errorMessage(error)) {
      node.report(
        'warn',
        `the replica ${host} still needs the previous master key: ${(reported = errorMessage(error))}`,
      );
    }
  };
  const stop = node.onRenewed(() => void follow().catch(report));
  return () => ((isFollowing = false), stop());
}
