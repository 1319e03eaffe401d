/**
 * Three agents on three hosts learn about a harbour. Two of them are offline and measure different depths; when they are back,
 * everybody sees both figures, a person decides, and all three know. Real hosts with stores, keys and sockets of their own; no model.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Memory, openMemory } from 'skein';

const home = mkdtempSync(join(tmpdir(), 'skein-harbour-'));
const AGENTS = ['ann', 'ben', 'cleo'] as const;
type Name = (typeof AGENTS)[number];

const say = (line: string): void => void process.stdout.write(`${line}\n`);
const open = (name: Name, peers: 'machine' | 'none'): Promise<Memory> =>
  openMemory({ home, host: name, agent: `agent:memory/${name}`, peers });

/** Waits until all see the same in the harbour, and `enough` is true of it. */
async function together(all: readonly Memory[], scope: string, enough: (texts: readonly string[]) => boolean): Promise<void> {
  const seen = (each: Memory): readonly string[] =>
    each
      .engrams()
      .filter((engram) => engram.scope === scope && !engram.archived)
      .map(({ text }) => text)
      .toSorted();
  for (let left = 600; left > 0; left--) {
    const [first, ...others] = all.map(seen);
    if (enough(first!) && others.every((each) => each.join('\n') === first!.join('\n'))) return;
    // oxlint-disable-next-line no-await-in-loop -- they talk meanwhile
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error('the three did not come to the same');
}

say('ann founds the harbour federation; ben and cleo join it from hosts of their own');
let [ann, ben, cleo] = [await open('ann', 'machine'), await open('ben', 'machine'), await open('cleo', 'machine')];
const { id, scope } = await ann.federate('harbour', ['agent:memory/ben', 'agent:memory/cleo']);
await ben.join(id, ann.identity.address);
await cleo.join(id, ann.identity.address);
await ann.learn({ text: 'quay 4 is closed in easterly wind', scope });
await together([ann, ben, cleo], scope, (texts) => texts.length === 1);
say('  all three know: quay 4 is closed in easterly wind');

say('\nann and ben go offline, and each measures the depth at quay 4');
await ann.close();
await ben.close();
ann = await open('ann', 'none');
ben = await open('ben', 'none');
const depth = { subject: 'depth at quay 4', relation: 'is', scope } as const;
await ann.learn({ ...depth, object: '7 m', text: 'sounded at low tide', confidence: 900 });
await ben.learn({ ...depth, object: '5 m', text: 'read from the old chart', confidence: 600 });
say('  ann: 7 m, sounded at low tide          ben: 5 m, read from the old chart');
await ann.close();
await ben.close();

say('\nboth are back; nobody lost anything, and the contradiction is the same on every host');
ann = await open('ann', 'machine');
ben = await open('ben', 'machine');
await together([ann, ben, cleo], scope, (texts) => texts.length === 3);
const [conflict] = await cleo.conflicts();
if (conflict === undefined) throw new Error('two depths at one quay are a conflict');
say(`  ◆ ${conflict.about}`);
for (const [i, side] of conflict.sides.entries())
  say(`    ${i + 1}  ${side.text}  (${side.author.split('/')[1]}, ${side.confidence / 10} % sure)`);

say('\na person asks cleo, and believes who was there');
await cleo.resolve(conflict.id, { side: conflict.sides.findIndex(({ author }) => author.endsWith('/ann')) });
await together([ann, ben, cleo], scope, (texts) => texts.length === 2);
for (const [name, each] of [
  ['ann', ann],
  ['ben', ben],
  ['cleo', cleo],
] as const) {
  // oxlint-disable-next-line no-await-in-loop -- one after another, to be read
  const { found } = await each.recall({ text: 'depth quay 4', scopes: [scope], limit: 1 });
  say(`  ${name.padEnd(5)} ${found[0]!.text}  (${found[0]!.why})`);
}
for (const each of [ann, ben, cleo]) await each.close();
rmSync(home, { recursive: true, force: true });
say('\nThe same in your repository: skein memory learn, sync, conflicts, resolve.');
