import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/testing.md');
const sh = (text) => ({ ...blockOf(page, { language: 'sh' }), text });

function project() {
  const scratch = scratchProject();
  scratch.write([blockOf(page, { file: 'fleet.ts' })]);
  return scratch;
}

it("skein simulate finds that the guide's fleet produces the same outputs with and without injected crashes", async () => {
  const scratch = project();
  const simulated = await scratch.run(blockOf(page, { containing: 'skein simulate fleet.ts' }));
  expect(simulated.code, simulated.stderr).toBe(0);
  const { expected, crashes, failures } = JSON.parse(simulated.stdout);
  expect(expected.outputs.length).toBe(10);
  expect(failures).toEqual([]);
  expect(crashes).toBeGreaterThan(0);
});

it('skein simulate reports a handler that is not deterministic, and a bad input line', async () => {
  const scratch = project();
  const careless = blockOf(page, { file: 'fleet.ts' }).text.replace(
    '}` });',
    '}` + Math.random() });',
  );
  writeFileSync(join(scratch.directory, 'careless.ts'), careless);
  writeFileSync(
    join(scratch.directory, 'in.jsonl'),
    '\uFEFF{"type":"signup","data":{"user":"ada"}}\r\n\r\n',
  );
  const found = await scratch.run(sh('skein simulate careless.ts --input in.jsonl --seeds 1'));
  expect(found.code, found.stderr).toBe(1);
  expect(JSON.parse(found.stdout).failures[0].differences).toEqual([
    expect.stringMatching(/^missing output: .*ada0/),
    expect.stringMatching(/^unexpected output: .*ada0/),
  ]);
  const bad = await scratch.run(
    sh(`echo '{"data":{"user":1}}' >> in.jsonl; skein simulate fleet.ts --input in.jsonl`),
  );
  expect(bad.code).toBe(2);
  expect(JSON.parse(bad.stdout).what).toEqual(expect.stringContaining('in.jsonl:3:'));
});

it("skein simulate also sends a fleet's offered contracts and compares their results", async () => {
  const scratch = project();
  const source = `import { agent, defineContract, fleet, Type } from 'skein';
const Tick = defineContract('tick', Type.Object({}));
const Roll = defineContract('roll', Type.Object({}), { result: Type.Number() });
const agents = [agent('clock', { inputs: [Tick] }, () => {}), agent('dice', { offers: [Roll] }, () => Math.random())];
export default fleet({ name: 'dice', agents });`;
  writeFileSync(join(scratch.directory, 'dice.ts'), source);
  const found = await scratch.run(sh('skein simulate dice.ts --messages 2 --seeds 1'));
  expect(found.code, found.stderr).toBe(1);
  expect(JSON.parse(found.stdout).failures[0].differences).toEqual([
    expect.stringMatching(/^missing result: input 2 .*roll/),
    expect.stringMatching(/^unexpected result: input 2 .*roll/),
  ]);
});
