/**
 * Stops a cluster node from starting in a state directory that has an embedded (single-process)
 * fleet of the same name with unfinished work, which the node would otherwise abandon.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SkeinError } from '../../../core/kernel/index.ts';
import { StoreError } from '../../../core/ports/index.ts';
import { isMoved } from '../../../runtime/embedded/store/history/history-moved.ts';
import { readFlows } from '../engine/inspection/inspect.ts';
import { partitionDirectory } from '../names.ts';

export function refuseEmbeddedFleet(home: string, name: string): void {
  const store = join(partitionDirectory(home, name, 0), 'store.db');
  if (!existsSync(store) || isMoved(store)) return;
  const { flows, unreadable } = readFlows(home);
  const flow = flows.find((one) => one.name === name);
  const next = 'or give the node another --home';
  if (flow === undefined) {
    if (unreadable.length === 0) return;
    throw new SkeinError(
      'embedded-fleet',
      `${home} holds an embedded fleet that cannot be read (${unreadable[0]}): repair it, ${next}`,
    );
  }
  if (flow.pid !== null) {
    throw new StoreError('busy', `the fleet ${name} is running in process ${flow.pid}`);
  }
  const open =
    flow.status.open + Object.values(flow.letters).reduce((sum, count) => sum + count, 0);
  if (open === 0) return;
  throw new SkeinError(
    'embedded-fleet',
    `${home} holds the embedded fleet ${name} with unfinished messages or dead letters (${open}): move it with skein migrate ${name}, finish them with skein up and no --store, ${next}`,
  );
}
