/**
 * A live mesh under a halt record, in a process of its own. Told by a line on its standard input what to do, it answers by one on its
 * standard output: `park` has its agents ready for a T that is still to come, `over` waits for what becomes of that, and says when the
 * last one committed. Ends with its input.
 */
import { createInterface } from 'node:readline';
import { setTimeout as after } from 'node:timers/promises';
import { openMesh, type Told } from '../../src/entry/index.ts';

const [home, count] = process.argv.slice(2) as [string, string];
const LOOK_MS = 2;
const AGAIN_MS = 100;

export interface Parked {
  readonly ready: number;
  readonly target: number;
}
export interface CommitSummary {
  readonly committed: number;
  /** Host time, ms; 0: nobody did. */
  readonly last: number;
}

const mesh = await openMesh({ agents: Number(count), home, work: 'pace' });
const printJson = (what: unknown): void => void process.stdout.write(`${JSON.stringify(what)}\n`);

/** Most of them. After a resume the mesh needs a moment, and refuses until then. */
async function park(): Promise<{ readonly operation: () => Promise<Told>; readonly parked: Parked }> {
  for (;;) {
    const operation = mesh.everybody('go on');
    const over = operation.then(() => true);
    while (!(await Promise.race([over, after(LOOK_MS, false)]))) {
      const [shown] = mesh.picture.operations;
      if (shown !== undefined && shown.target > Date.now() && shown.prepared > Number(count) / 2) {
        return { operation: () => operation, parked: { ready: shown.prepared, target: shown.target } };
      }
    }
    await after(AGAIN_MS);
  }
}

printJson('ready');
let present: (() => Promise<Told>) | undefined;
for await (const line of createInterface({ input: process.stdin })) {
  if (line === 'park') {
    const { operation, parked } = await park();
    present = operation;
    printJson(parked);
  } else {
    const { picture } = await present!();
    const last = picture?.offUs == null ? 0 : picture.target + picture.offUs.max / 1_000;
    printJson({ committed: picture?.committed ?? 0, last } satisfies CommitSummary);
  }
}
await mesh.close();
