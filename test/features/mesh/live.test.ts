/** A mesh of real threads, frames and clocks: small, because what it shows does not depend on its size. Figures are in bench/mesh.bench.ts. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { restoreBackup } from '../../../src/compat/mesh/backup.ts';
import { Desk, type MeshReport, openMesh } from '../../../src/entry/index.ts';
import { meshPage } from '../../../src/surfaces/report/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const home = temporaryDirectory('live');

const AGENTS = 600;
/** How long a question waits for answers, in ms: enough on a busy machine, for nothing here is about time. */
const WINDOW_MS = 2_000;

test('a live mesh supports broadcasts, agent loss, healing, freezing and a restore from backup', async ({ annotate }) => {
  await annotate('starts two real meshes, each with a host thread and its gate');
  const mesh = await openMesh({ agents: AGENTS, home, hosts: 1, measured: false });
  const desk = new Desk(mesh);
  const told = await mesh.broadcast('market closed early', { windowMs: 2_000 });
  expect(told.result.status).toBe('SUCCESS');
  expect(told.picture!.committed).toBe(told.result.phases[0]!.invited);

  // What the root said of it, in frames, and how many sends were planned.
  const [{ cost } = { cost: undefined }] = mesh.ledger().entries;
  expect(cost).toMatchObject({ sends: told.result.phases[0]!.invited });
  expect(cost!.said).toBeGreaterThan(100);
  expect(cost!.said).toBeLessThanOrEqual(256);

  // As many single messages as a second of a mesh on machines of its own has, of each kind.
  expect(await mesh.traffic('steady', 16_320)).toMatchObject({ taken: 16_320, refused: [] });
  expect(await mesh.traffic('burst', 3_000)).toMatchObject({ taken: 3_000, refused: [] });

  const killed = await desk.answer({ verb: 'kill', target: 'sector/1' });
  expect(killed.data).toMatchObject({ killed: AGENTS / 2, noticed: AGENTS / 2 });
  expect(await mesh.status()).toMatchObject({ offline: AGENTS / 2, mode: 'DEGRADED_SEVERE' });
  const healed = await desk.answer({ verb: 'heal', target: 'sector/1' });
  expect(healed).toMatchObject({ ok: true, data: { left: 0 } });
  expect(await mesh.status()).toMatchObject({ offline: 0, mode: 'FULL' });
  // Somebody who was left out is one of them again, with what they know; and so is who joins.
  await mesh.operate({ action: 'route-around', target: 'agent/5' });
  await mesh.measure(1);
  expect(await mesh.status()).toMatchObject({ quarantined: 1 });
  expect(await desk.answer({ verb: 'heal' })).toMatchObject({ ok: true, data: { reload: 1, left: 0 } });
  expect(await mesh.ills('mesh')).toEqual({ restart: 0, reload: 0, breakers: 0 });
  // Everybody knows the same again: one answer.
  const asked = await mesh.ask('what do you know?', { sample: 200, windowMs: WINDOW_MS });
  expect(asked.result.answers).toHaveLength(1);
  const context = asked.result.answers[0]!.answer;

  expect(await desk.answer({ verb: 'freeze', target: 'mesh' })).toMatchObject({ ok: true });
  expect((await mesh.broadcast('nobody hears this')).result.status).toBe('REFUSED');
  await desk.answer({ verb: 'thaw', target: 'mesh' });

  const well = await desk.answer({ verb: 'say', text: 'heal sector 0' });
  expect(well.says[0]!.text).toContain('nothing to heal in sector/0');
  const offered = await desk.answer({ verb: 'say', text: 'freeze sector 0' });
  expect(offered.next).toContain('do it');
  expect(await desk.answer({ verb: 'say', text: 'do it' })).toMatchObject({ ok: true });
  expect(await mesh.status()).toMatchObject({ frozen: ['sector/0'] });
  await desk.answer({ verb: 'thaw', target: 'mesh' });

  await mesh.reportConflict({ agent: 7, type: 'DATA_CONTRADICTION', expected: '2 + 2 = 5', received: 'it is 4' });
  const { id } = (await mesh.conflicts({ agent: 7 })).conflicts[0]!;
  const shown = await desk.answer({ verb: 'conflicts', open: true, target: 'agent/7' });
  expect(shown).toMatchObject({ ok: true, next: expect.stringContaining(`skein mesh resolve ${id}`) });
  expect(await desk.answer({ verb: 'resolve', target: id, text: 'it is right' })).toMatchObject({ ok: true });
  const { example } = asked.result.answers[0]!;
  let measured = (await mesh.agent(example))!;
  for (; measured.observations === 0; measured = (await mesh.agent(example))!) {
    await new Promise((turn) => void setTimeout(turn, 20));
  }

  const file = join(home, 'mesh.backup');
  expect(await desk.answer({ verb: 'backup', text: file })).toMatchObject({ ok: true });
  const page = meshPage((await desk.answer({ verb: 'report' })).data as MeshReport);
  expect(page).toContain('committed at the same instant');
  expect(page.replaceAll('http://www.w3.org', '')).not.toMatch(/https?:\/\//);
  await mesh.close();

  rmSync(join(home, 'mesh'), { recursive: true });
  const bent = readFileSync(file);
  bent[bent.length - 9]! ^= 1;
  writeFileSync(`${file}.bent`, bent);
  expect(await restoreBackup(`${file}.bent`, home)).toMatchObject({ ok: false });
  expect(await restoreBackup(file, home)).toMatchObject({ ok: true, value: { agents: AGENTS } });
  const again = await openMesh({ agents: AGENTS, home, hosts: 1, measured: false });
  expect(await again.conflicts({ agent: 7 })).toMatchObject({ total: 1, conflicts: [{ id, settled: { how: 'it is right' } }] });
  expect(measured.reverseMs).not.toBe(30); // as everybody is expected before
  expect((await again.agent(example))!.reverseMs).toBeCloseTo(measured.reverseMs, 2);
  expect(again.ledger().entries).toEqual([]); // a restored mesh has a ledger of its own, which names the backup
  const remembered = await again.ask('what do you know?', { sample: 50, windowMs: WINDOW_MS });
  expect(remembered.result.answers.map(({ answer }) => answer)).toEqual([context]);
  // What happened before it went down is still of today.
  const daily = (await new Desk(again).answer({ verb: 'daily' })).says.map(({ text }) => text).join('\n');
  expect(daily).toMatch(/incidents? in 24 h: AGENT_CRASH/);
  expect(daily).toMatch(/[3-9]\d\d lost in 24 h/);
  expect(daily).toMatch(/last backup .+ ago/);
  await again.close();
});
