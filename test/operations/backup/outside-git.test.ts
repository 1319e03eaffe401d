import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { backUp } from '../../../src/operations/backup/backup.ts';
import { restore } from '../../../src/operations/backup/restore.ts';
import { agent, defineContract, fleet, openRuns, Type } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const Note = defineContract('desk.event.note.v1', Type.Object({}));
const common = { passphrase: null, onStep() {} };
let [top, home, file] = ['', '', ''];

const open = () =>
  fleet({
    name: 'desk',
    inputs: [Note],
    agents: [agent('read', { inputs: [Note] }, () => {})],
  }).open({ home });
const ledgersIn = async (directory: string) =>
  (await (await openRuns(top, { home: directory })).value.verifyAll(null)).value;

beforeEach(async () => {
  top = temporaryDirectory('plain');
  [home, file] = [join(top, 'state'), join(top, 'desk.backup')];
  const flow = await open();
  await flow.send(Note, {});
  await flow.settled();
  // The flow is still open, and usually not countersigned yet.
  expect(await backUp(top, { ...common, home, file, version: '0' })).toMatchObject({
    value: { left: [], ledgers: [{ name: 'host/flow/desk' }] },
  });
  await flow.close();
});

it('replaces a state directory outside git only when asked, and keeps the old one', async () => {
  expect(await restore(top, { ...common, home, file, replace: false })).toMatchObject({
    problem: { kind: 'refused' },
  });
  const { before } = (await restore(top, { ...common, home, file, replace: true })).value;
  expect(existsSync(join(before, 'hosts'))).toBe(true);
  await (await open()).close();
  expect(await ledgersIn(home)).toMatchObject({
    sound: true,
    ledgers: [{ name: 'host/flow/desk' }],
  });
});

it('finishes a restore that was killed after its commit point, and ignores one that was killed before', async () => {
  const target = join(top, 'target');
  await restore(top, { ...common, home: target, file, replace: false });
  renameSync(target, `${target}.restore`);
  mkdirSync(target);
  writeFileSync(`${target}.restore/restoring`, 'id');
  expect(await ledgersIn(target)).toMatchObject({ ledgers: [] });
  writeFileSync(
    `${target}.restore/restoring.plan`,
    JSON.stringify({ top, id: 'id', refs: {}, before: null }),
  );
  expect(await ledgersIn(target)).toMatchObject({
    sound: true,
    ledgers: [{ name: 'host/flow/desk' }],
  });
  expect(existsSync(`${target}.restore`)).toBe(false);
});
