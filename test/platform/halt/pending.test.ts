/**
 * A halt while the record cannot be written. A trigger makes SQLite refuse the order, as it does on
 * a full disk.
 */
import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { Halts } from '../../../src/platform/halt/halts.ts';
import { repositoryPlaces, watchHalts } from '../../../src/runtime/embedded/index.ts';
import { unicodeDirectory } from '../../features/runs/repository/support.ts';
import { until } from '../../support/poll.ts';

it('a halt that cannot be recorded still stops all work, and is recorded once there is disk space', async () => {
  const places = repositoryPlaces(unicodeDirectory());
  const halts = new Halts(places);
  expect(await halts.refusal([])).toBeNull();
  const stopped: string[] = [];
  const ended = { pid: process.pid, started: 'another process' }; // nobody to wait for
  const watch = watchHalts(
    { path: places.haltRecord, who: 'warden run/1', process: ended },
    { halt: () => [], left: () => [], blind: (why) => void stopped.push(why) },
  );
  const database = new DatabaseSync(places.haltRecord);
  database.exec(
    "CREATE TRIGGER no_room BEFORE INSERT ON halt_order BEGIN SELECT raise(ABORT, 'disk is full'); END",
  );
  const request = { scope: 'agent/a', reason: '', key: null };

  expect(await halts.order({ ...request, level: 'FROZEN' })).toMatchObject({
    problem: { what: expect.stringMatching(/^nothing is FROZEN: .*disk is full/) },
  });
  expect(await halts.list()).toEqual({ ok: true, value: [] });
  expect(await halts.order({ ...request, level: 'HALTED' })).toMatchObject({
    value: { id: 'halt/pending', scope: 'global' },
  });
  await until(() => stopped.length > 0, { what: 'the watcher has stopped its programs' });
  expect(stopped).toEqual(['halted by `skein halt` while the halt record could not be written']);
  expect(await halts.refusal([])).toMatchObject({ what: expect.stringContaining('disk is full') });
  expect(await halts.list()).toMatchObject({ value: [{ id: 'halt/pending' }] });

  database.exec('DROP TRIGGER no_room');
  database.close();
  expect(await halts.refusal([])).toMatchObject({ kind: 'policy', next: 'skein resume halt/1' });
  expect(await halts.resume('halt/1', '', null)).toMatchObject({ value: { over: true } });
  expect(await halts.refusal([])).toBeNull();
  await watch.close();
});
