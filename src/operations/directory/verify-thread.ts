/**
 * A worker thread that verifies every ledger of a state directory, which would block a fleet's
 * event loop for too long.
 */
// oxlint-disable-next-line import/no-unassigned-import -- registers the schema validator for the code that this file loads
import '../../runtime/embedded/schema-library.ts';
import { parentPort, workerData } from 'node:worker_threads';
import { openRuns } from '../repo/open.ts';

const { home, against } = workerData as { readonly home: string; readonly against: string | null };
const opened = await openRuns(home, { home });
parentPort!.postMessage(opened.ok ? await opened.value.verifyAll(against) : opened);
