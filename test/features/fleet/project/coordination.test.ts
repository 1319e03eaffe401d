import { join } from 'node:path';
import { expect, it } from 'vitest';
import { backUp } from '../../../../src/operations/backup/backup.ts';
import { restore } from '../../../../src/operations/backup/restore.ts';
import { until } from '../../../support/poll.ts';
import { Batch, coordination } from '../coordination.ts';
import { newHome, opened } from '../running-fleets.ts';

it(
  'a handler waiting in ctx.map, ctx.race and child messages finishes after a backup of its running fleet is restored',
  { timeout: 120_000 },
  async ({ annotate }) => {
    await annotate('opens two fleets, and writes and restores a backup');
    const { definition, charged, charges, expected, release } = coordination();
    const [top, copy, file] = [newHome(), newHome(), join(newHome(), 'backup')];
    const original = await opened(definition, { home: join(top, '.skein') });
    const { id } = await original.send(Batch, { key: 'x' });
    const races = async () =>
      (await original.describe(id)).waitsFor.filter(({ name }) => name === 'go').length;
    await until(async () => (await races()) === charges(['x']).length, { interval: 5 });
    const options = { file, passphrase: null, onStep() {} };
    expect(await backUp(top, { ...options, version: '0' })).toMatchObject({
      ok: true,
      value: { left: [] },
    });
    await original.close();
    expect(await restore(copy, { ...options, replace: false })).toMatchObject({ ok: true });
    const restored = await opened(definition, { home: join(copy, '.skein') });
    await release(restored, id);
    expect(await restored.result(id)).toEqual(expected('x'));
    expect(charged.toSorted((a, b) => a.localeCompare(b))).toEqual(charges(['x']));
  },
);
