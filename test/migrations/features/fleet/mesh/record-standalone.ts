/**
 * Records the state directory of a standalone mesh with operations, conflicts, incidents and open
 * jobs, and its `skein mesh backup`. 0.7.0 is the last release that has one.
 *
 * Usage: node record-standalone.ts ENTRY_POINT, where ENTRY_POINT is the module that `skein`
 * resolves to in 0.7.0.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { writeFixture } from '../../stored-files.ts';

const { Desk, openMesh } = await import(process.argv[2]);
const project = mkdtempSync(join(tmpdir(), 'skein-fixture-'));

try {
  const mesh = await openMesh({ home: join(project, '.skein'), agents: 60, hosts: 1 });
  const { result } = await mesh.broadcast('market closed');
  await mesh.ask('what is your context?');

  await mesh.reportConflict({
    agent: 7,
    type: 'DATA_CONTRADICTION',
    expected: 'open',
    received: 'closed',
  });
  await mesh.reportConflict({
    agent: 9,
    type: 'DATA_CONTRADICTION',
    expected: 'EUR',
    received: 'USD',
  });
  while ((await mesh.conflicts({})).total < 2) await sleep(100);
  const [{ id }] = (await mesh.conflicts({ agent: 9 })).conflicts;
  await new Desk(mesh).answer({ verb: 'resolve', target: id, text: 'the invoice is in EUR' });
  mesh.kill(mesh.agentsOf('cluster/1'));
  while ((await mesh.incidents(100)).length === 0) await sleep(100);

  await new Desk(mesh).answer({
    verb: 'on-call',
    name: 'reviewer',
    windows: [{ days: [0, 1, 2, 3, 4, 5, 6], from: 0, to: 1440 }],
  });
  const answered = await mesh.askPerson('may we restart the till?', 'judgment');
  await mesh.answer(answered.job, 'yes', 'reviewer');
  await mesh.askPerson('may we cancel the batch?', 'judgment', 600);

  const { conflicts } = await mesh.conflicts({});
  const reported = {
    operation: result.operation,
    conflicts,
    incidents: await mesh.incidents(100),
    jobs: await mesh.jobs(false, 10),
  };
  await mesh.backup(join(project, 'mesh.backup'));
  await mesh.close();
  writeFixture(new URL('fixtures/0.7.0.json.br', import.meta.url), project, reported);
} finally {
  rmSync(project, { recursive: true, force: true });
}
