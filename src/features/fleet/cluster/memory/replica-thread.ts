/**
 * A worker thread that verifies a node's memory replicas, which would block the node's event loop
 * for too long.
 */
// oxlint-disable-next-line import/no-unassigned-import -- registers the schema validator for the code that this file loads
import '../../../../runtime/embedded/schema-library.ts';
import { parentPort, workerData } from 'node:worker_threads';
import { inspectReplicas } from './memory-inspection.ts';

const { home, fleet } = workerData as { readonly home: string; readonly fleet: string };
const verdicts = (await inspectReplicas(home, fleet)).map(({ name, verdict }) => ({
  name,
  ...verdict,
}));
parentPort!.postMessage(verdicts);
