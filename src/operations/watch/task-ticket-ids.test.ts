import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { taskFileTracker } from './task-file-tracker.ts';

let home = '';
beforeEach(() => void (home = temporaryDirectory('ticket-ids')));

const open = () =>
  taskFileTracker(join(home, 'TODO.md'), join(home, 'merged'), { settle: async () => {} });

/** Writes the sections, and returns the ids of the tickets as a newly started service sees them. */
async function ids(sections) {
  const text = Object.entries(sections).map(
    ([name, titles]) => `## ${name}\n\n${titles.map((title) => `- [ ] ${title}\n`).join('')}`,
  );
  writeFileSync(join(home, 'TODO.md'), text.join('\n'));
  return [...(await open().versions()).keys()];
}

const TESTS = ['Write tests'];

it('keeps the ticket ids that version 0.3.0 assigned, and does not restart the tickets that it merged', async () => {
  writeFileSync(join(home, 'merged'), '\nwrite-tests-13ef1f\n');
  await ids({}); // an empty file counts as unreadable
  expect(await ids({ Importer: TESTS, Exporter: TESTS })).toEqual(['write-tests-dc44ff']);
  expect(await ids({ Exporter: TESTS })).toEqual(['write-tests-dc44ff']);
});

it('tasks with the same title keep their own ticket ids when they are reordered, deleted, edited and restored', async () => {
  const [importer, exporter] = await ids({ Importer: TESTS, Exporter: TESTS });
  expect(await ids({ Exporter: TESTS, Importer: TESTS })).toEqual([exporter, importer]);
  expect(await ids({ Exporter: ['Write tests\n  For CSV too.'] })).toEqual([exporter]);
  const [added, ...others] = await ids({ Reports: TESTS, Importer: TESTS, Exporter: TESTS });
  expect(others).toEqual([importer, exporter]);
  expect(others).not.toContain(added);
});

it("a dependency resolves to its prerequisite's original ticket id after a task with the same title is removed", async () => {
  const [, exporter] = await ids({ Importer: TESTS, Exporter: TESTS });
  await ids({ Exporter: [...TESTS, 'Release (id: release, needs: write-tests)'] });
  expect((await open().read('release')).blockers).toEqual([exporter]);
});

it('a task gets a new ticket even if a task with the same title under another heading was already merged', async () => {
  const [merged] = await ids({ Importer: TESTS });
  await open().complete(merged);
  const started = await ids({ Exporter: TESTS });
  expect(started).toHaveLength(1);
  expect(started).not.toContain(merged);
});

it.each([
  ['several tasks', ['Write tests', 'Write docs'], 'Reader'],
  ['a task with a text', ['Write tests\n  For CSV.'], 'Reader'],
  ['one task, if it only gains words', TESTS, 'CSV importer'],
])('tasks keep their ticket ids below a renamed heading with %s', async (_, titles, heading) => {
  const before = await ids({ Importer: titles });
  await ids({});
  expect(await ids({ [heading]: titles })).toEqual(before);
});

it('fails with an error that names the file of stored ticket ids if it is corrupt', async () => {
  writeFileSync(join(home, 'merged.ids.json'), '{');
  await expect(ids({ Importer: TESTS })).rejects.toThrow(/merged\.ids\.json cannot be read/);
});
