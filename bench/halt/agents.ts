/**
 * A fleet with joined members, in a process of its own. It answers each line of its standard input
 * with a line of JSON: `park` has the members prepare for a target time that is still to come, and
 * `over` waits for the end of that action, and says when the last member committed. It ends with
 * its input.
 */
import { createInterface } from 'node:readline';
import { setTimeout as after } from 'node:timers/promises';
import { agent, defineContract, fleet, joinMesh, Type } from '../../src/entry/index.ts';

const [home, count] = process.argv.slice(2) as [string, string];
const LEAD_MS = 2_000;
const LOOK_MS = 2;
const AGAIN_MS = 100;
const Go = defineContract('go', Type.Object({}));

export interface Parked {
  readonly target: number;
}
export interface CommitSummary {
  readonly committed: number;
  /** In milliseconds since the epoch, or 0 if no member committed. */
  readonly last: number;
}

let prepared = 0;
let committed = 0;
let last = 0;
const desk = agent('desk', { offers: [defineContract('ping', Type.Null())] }, () => null);
const app = await fleet({ name: 'bench', agents: [desk] }).open({ home, onEvent() {} });
const joined = await joinMesh({
  home,
  members: Array.from({ length: Number(count) }, (_, i) => `member-${i}`),
  actions: [Go],
  prepare() {
    prepared += 1;
  },
  commit() {
    committed += 1;
    last = Date.now();
  },
});
const printJson = (what: unknown): void => void process.stdout.write(`${JSON.stringify(what)}\n`);

/**
 * Starts an action and waits until all are prepared. After a resume, the fleet refuses actions for
 * a moment.
 */
async function park(): Promise<{ readonly over: Promise<unknown>; readonly target: number }> {
  for (;;) {
    prepared = 0;
    committed = 0;
    last = 0;
    const target = Date.now() + LEAD_MS;
    const over = app.mesh.act(Go, {}, { at: target, outcomes: 'exceptions' }).then(() => true);
    while (!(await Promise.race([over, after(LOOK_MS, false)]))) {
      if (prepared === Number(count) && target > Date.now()) return { over, target };
    }
    await after(AGAIN_MS);
  }
}

printJson('ready');
let present: Promise<unknown> | undefined;
for await (const line of createInterface({ input: process.stdin })) {
  if (line === 'park') {
    const { over, target } = await park();
    present = over;
    printJson({ target } satisfies Parked);
  } else {
    await present;
    printJson({ committed, last } satisfies CommitSummary);
  }
}
await joined.leave();
await app.close();
