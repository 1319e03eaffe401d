import { expect, test } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { opened } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const SEARCH = `
import { connectFleet, defineContract, joinMesh, Type } from 'skein';

const Search = defineContract('search', Type.Object({ word: Type.String() }), { result: Type.Array(Type.String()) });

const workers = await joinMesh({
  members: Array.from({ length: 200 }, (_, i) => \`index-\${i}\`),
  offers: [Search],
  idempotent: true,
  answer: ({ word }, { member }) => [\`\${word} in \${member}\`],
});

const { mesh } = await connectFleet();
const { answers, invited } = await mesh.gather(Search, { word: 'tea' }, { quorum: 0.95, hedge: true });
console.log(\`\${answers.length} of \${invited} answered\`);
await workers.leave();
`;

test('the example of a gather prints what the reference says', async () => {
  const page = blocksOf('docs/reference/mesh.md#gathers');
  const { code, stdout, stderr } = await scratchProject().run(blockOf(page, { file: 'vote.ts' }));
  expect(code, stderr).toBe(0);
  expect(stdout, stderr).toEqual(blockOf(page, { language: 'text' }).text);
});

test('a hedged gather of joined members stops at its quorum', async () => {
  const idle = agent('idle', { inputs: [defineContract('nothing', Type.Object({}))] }, () => {});
  const { home } = await opened(fleet({ name: 'search', agents: [idle] }));
  const project = scratchProject({ files: { 'search.ts': SEARCH }, env: { SKEIN_HOME: home } });
  const { code, stdout, stderr } = await project.run('node search.ts');
  expect(code, stderr).toBe(0);
  expect(stdout, stderr).toBe('190 of 200 answered\n');
});
