/**
 * Three agents on three hosts share a memory. Two go offline and record different values for one
 * fact. After they reconnect, every host shows the conflict, and one resolution reaches all three.
 * Uses real hosts and no model.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Memory, openMemory } from 'skein/memory';
import { Picture } from './picture.ts';

const home = mkdtempSync(join(tmpdir(), 'skein-harbour-'));
const AGENTS = ['ann', 'ben', 'cleo'] as const;
type Name = (typeof AGENTS)[number];

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const open = (name: Name, peers: 'machine' | 'none'): Promise<Memory> =>
  openMemory({ home, host: name, agent: `agent:memory/${name}`, peers });

/**
 * Waits until all replicas have the same texts in the scope and `enough` accepts them. Returns the
 * milliseconds that took.
 */
async function together(
  all: readonly Memory[],
  scope: string,
  enough: (texts: readonly string[]) => boolean,
): Promise<number> {
  const seen = (each: Memory): readonly string[] =>
    each
      .engrams()
      .filter((engram) => engram.scope === scope && !engram.archived)
      .map(({ text }) => text)
      .toSorted();
  const began = performance.now();
  for (;;) {
    const [first, ...others] = all.map(seen);
    if (enough(first!) && others.every((each) => each.join('\n') === first!.join('\n'))) {
      return Math.round(performance.now() - began);
    }
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

const picture = new Picture('depth at quay 4');
print(
  'Notice that two contradicting offline writes both survive, and that one decision settles them on every host.\n',
);
print(
  'ann creates the harbour federation; ben and cleo join it, and each trusts the others at 80 %',
);
let ann = await open('ann', 'machine');
let ben = await open('ben', 'machine');
let cleo = await open('cleo', 'machine');
const { id, scope } = await ann.federate('harbour', ['agent:memory/ben', 'agent:memory/cleo'], {
  model: 'uniform',
  trust: 800,
});
await ben.join(id, ann.identity.address);
await cleo.join(id, ann.identity.address);
await ann.learn({ text: 'quay 4 is closed in easterly wind', scope });
await together([ann, ben, cleo], scope, (texts) => texts.length === 1);
print('  all three know: quay 4 is closed in easterly wind');

print('\nann and ben go offline, and each records the depth at quay 4');
await ann.close();
await ben.close();
ann = await open('ann', 'none');
ben = await open('ben', 'none');
const depth = { subject: 'depth at quay 4', relation: 'is', scope } as const;
const written = [
  await ann.learn({ ...depth, object: '7 m', text: 'sounded at low tide', confidence: 900 }),
  await ben.learn({ ...depth, object: '5 m', text: 'read from the old chart', confidence: 600 }),
];
print('  ann: 7 m, sounded at low tide          ben: 5 m, read from the old chart');
await picture.add('Two hosts write offline', [ann, ben, cleo]);
await ann.close();
await ben.close();

print('\nboth are back online, and cleo, who wrote neither value, sees the conflict');
ann = await open('ann', 'machine');
ben = await open('ben', 'machine');
const mergedMs = await together([ann, ben, cleo], scope, (texts) => texts.length === 3);
const [conflict] = await cleo.conflicts();
if (conflict === undefined) throw new Error('expected a conflict about the depth');
await picture.add('They sync, and all see the conflict', [ann, ben, cleo]);
print(`  ◆ ${conflict.about}`);
for (const [i, side] of conflict.sides.entries()) {
  print(
    `    ${i + 1}  ${side.text}  (${side.author.split('/')[1]}, ${side.confidence / 10} % confidence)`,
  );
}

print('\nan operator resolves the conflict on the third host, in favour of the measurement');
await cleo.resolve(conflict.id, {
  side: conflict.sides.findIndex(({ author }) => author.endsWith('/ann')),
});
const resolvedMs = await together([ann, ben, cleo], scope, (texts) => texts.length === 2);
for (const [name, each] of [
  ['ann', ann],
  ['ben', ben],
  ['cleo', cleo],
] as const) {
  const { found } = await each.recall({ text: 'depth quay 4', scopes: [scope], limit: 1 });
  print(
    `  ${name.padEnd(5)} ${found[0]!.text}  (${found[0]!.confidence / 10} % confidence, after trust)`,
  );
}
await picture.add('One decision reaches all', [ann, ben, cleo]);
const unresolved = (await Promise.all([ann, ben, cleo].map((each) => each.conflicts()))).flat();
for (const each of [ann, ben, cleo]) await each.close();
rmSync(home, { recursive: true, force: true });
print('\nTry it in your repository: skein memory learn, sync, conflicts, resolve.');
print(`
Result: ${conflict.sides.length} of ${written.length} offline writes survived, and ${unresolved.length} conflicts remain on ${AGENTS.length} replicas.
Replication lag: they converged ${mergedMs} ms after both hosts were back, and ${resolvedMs} ms after the decision.
Open the picture: ${picture.write()}`);
