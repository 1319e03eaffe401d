import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { documentOf, jsonLines, up } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const REPORTS = `import { agent, defineContract, fleet, Type } from 'skein/fleet';

const Due = defineContract('reports.intent.write.v1', Type.Object({ day: Type.String() }));
const Report = defineContract('reports.event.report.v1', Type.Object({ text: Type.String() }));

const writer = agent('writer', { inputs: [Due], outputs: [Report] }, ({ day }, ctx) => {
  ctx.emit(Report, { text: \`Nothing happened on \${day}\` });
});

export default fleet({
  name: 'reports',
  agents: [writer],
  schedules: [
    { cron: '0 9 * * MON-FRI', timeZone: 'Europe/Berlin', contract: Due, data: (at) => ({ day: at.toISOString().slice(0, 10) }) },
  ],
});
`;

test("the guide's first agent is the hello example", () => {
  const hello = readFileSync(new URL('../../examples/hello/fleet.ts', import.meta.url), 'utf8');
  expect(blockOf(blocksOf('docs/guides/fleets.md'), { file: 'fleet.ts' }).text).toBe(hello);
});

test('a subscription prints each report once, and AsyncAPI describes the fleet', async () => {
  const project = scratchProject({ files: { 'reports.ts': REPORTS } });
  const running = await up(project, 'reports.ts');
  const subscribe = 'skein subscribe archive report --fleet reports --no-follow';
  await documentOf(project, `skein send write '{"day":"Monday"}' --fleet reports --wait`);
  expect(jsonLines((await project.run(subscribe)).stdout)).toContainEqual(
    expect.objectContaining({
      type: 'reports.event.report.v1',
      data: { text: 'Nothing happened on Monday' },
    }),
  );
  expect(await project.run(subscribe)).toMatchObject({ code: 0, stdout: '' });
  await running.stop();
  expect(await documentOf(project, 'skein contracts asyncapi reports.ts')).toMatchObject({
    info: { title: 'reports' },
    operations: { 'send.reports.event.report.v1': { action: 'send' } },
  });
});
