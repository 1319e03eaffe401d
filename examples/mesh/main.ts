/**
 * The mesh of a fleet. Members of five classes, which need from 10 to 300 ms to prepare, commit
 * updates at one target time. They are synthetic, and join from this process. The argument is their
 * number (default: 30,000). It needs no model, key or network.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { agent, defineContract, Delegate, fleet, Resolve, Type } from 'skein/fleet';
import { joinMesh } from 'skein/mesh';

/** The share of the members in each class, and the time that they need. */
const CLASSES = [
  { name: 'edge', share: 10 / 28, ms: 10 },
  { name: 'serverless', share: 8 / 28, ms: 75 },
  { name: 'persistent', share: 5 / 28, ms: 150 },
  { name: 'gpu', share: 2 / 28, ms: 300 },
  { name: 'local', share: 3 / 28, ms: 200 },
];
const ROUNDS = 5;
const BINS_MS = [-50, -10, 0, 10, 25, 50, 100];
const SKEIN = [
  ...process.execArgv.filter((flag) => flag.startsWith('--conditions=')),
  fileURLToPath(import.meta.resolve('skein/bin')),
];

const size = Number(process.argv[2] ?? 30_000);
const home = mkdtempSync(join(tmpdir(), 'skein-mesh-'));
const page = join(tmpdir(), 'skein-mesh.html');
const Update = defineContract('update', Type.Object({ version: Type.Integer() }));

async function skein(...args: string[]): Promise<string[]> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...SKEIN,
    'mesh',
    ...args,
    '--home',
    home,
    '--json',
  ]);
  const { says = [] }: { says?: string[] } = JSON.parse(stdout);
  return says;
}

console.error(
  `Joining ${size.toLocaleString('en')} members to a fleet, and committing ${ROUNDS} updates. One member has a conflict, and resolves it.`,
);
const desk = agent('desk', { offers: [defineContract('ping', Type.Null())] }, () => null);
const app = await fleet({ name: 'mesh', agents: [desk] }).open({ home, onEvent() {} });
const diverged = new Set(['edge-7']);
const connections = [];
for (const { name, share, ms } of CLASSES) {
  const members = Array.from({ length: Math.round(share * size) }, (_, i) => `${name}-${i + 1}`);
  const joined = await joinMesh({
    home,
    members,
    labels: { class: name },
    actions: [Update, Resolve],
    async prepare(payload, ctx) {
      const isLastUpdate = 'version' in payload && payload.version === ROUNDS;
      if (isLastUpdate && diverged.has(ctx.member)) {
        ctx.conflict('it has a version that nobody released');
      }
      await sleep(ms);
    },
    commit(_payload, _prepared, ctx) {
      if (ctx.type === Resolve.type) diverged.delete(ctx.member);
    },
    offers: [Delegate],
    answer: () => sleep(ms, 'done'),
  });
  connections.push(joined);
}

let lateMs: number[] = [];
for (let version = 1; version <= ROUNDS; version++) {
  const { members } = await app.mesh.act(Update, { version }, { quorum: 0.9 });
  lateMs = members.flatMap((member) => member.lateMs ?? []);
}
const task = await app.mesh.delegate('Embed the new documents', { members: ['class/gpu'] });

console.log((await skein('kpis')).join('\n'));

console.log('\nMembers, by declared class');
const byClass = Map.groupBy(await app.mesh.members(), (member) => member.class ?? '');
for (const [letter, members] of [...byClass].toSorted(([a], [b]) => a.localeCompare(b))) {
  const impedances = members
    .flatMap(({ impedanceMs }) => impedanceMs ?? [])
    .toSorted((a, b) => a - b);
  if (impedances.length === 0) continue;
  const median = Math.round(impedances[impedances.length >> 1]!);
  console.log(
    `  ${letter} ${members[0]!.labels['class']!.padEnd(11)}${String(members.length).padStart(6)}, median impedance ${median} ms`,
  );
}
console.log(`  a task for class/gpu went to ${task.member}`);

console.log('\nCommits of the last update, against the target time T');
for (const [i, until] of [...BINS_MS, Infinity].entries()) {
  const from = BINS_MS[i - 1] ?? -Infinity;
  const count = lateMs.filter((ms) => ms >= from && ms < until).length;
  const range =
    i === 0
      ? `before ${until} ms`
      : `from ${from === 0 ? 'T' : `${from > 0 ? '+' : ''}${from} ms`}`;
  console.log(
    `  ${range.padEnd(14)}${String(count).padStart(6)} ${'█'.repeat(Math.ceil((40 * count) / lateMs.length) || 0)}`,
  );
}

while ((await app.mesh.status()).conflicts.some(({ escalatedAt }) => escalatedAt === undefined)) {
  await sleep(200);
}
console.log(`\n${(await skein('conflicts')).join('\n')}`);
await skein('report', page);
await Promise.all(connections.map((joined) => joined.leave()));
await app.close();
rmSync(home, { recursive: true, force: true });
console.log(
  `\nThe members share this process, so a busy machine misses the timing targets.\nOpen the report: ${page}`,
);
