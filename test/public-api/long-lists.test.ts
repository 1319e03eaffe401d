/** Lists that are longer than one page of the query behind them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openMemory } from '../../src/features/memory/index.ts';
import { readPolicySources } from '../../src/runtime/embedded/policy/files.ts';
import { temporaryDirectory } from '../support/temporary.ts';

it(
  'a memory with 105 federations lists all of them and their scopes without truncation',
  { timeout: 120_000 },
  async () => {
    const memory = await openMemory({ home: temporaryDirectory('federations') });
    onTestFinished(() => memory.close());
    for (let i = 0; i < 105; i++) await memory.federate(`team${i}`, []);
    expect(await memory.federations()).toHaveLength(105);
    expect((await memory.scopes()).filter((name) => name.startsWith('control/'))).toHaveLength(105);
  },
);

it('all 1,001 test files of a policy directory are read without truncation', async () => {
  const folder = temporaryDirectory('policy');
  mkdirSync(join(folder, 'tests'));
  writeFileSync(join(folder, 'all.cedar'), 'permit (principal, action, resource);');
  writeFileSync(join(folder, 'schema.cedarschema'), 'entity Agent;');
  for (let i = 0; i < 1001; i++) writeFileSync(join(folder, `tests/${i}.json`), '[]');
  expect((await readPolicySources(folder)).sources.cases).toHaveLength(1001);
});
