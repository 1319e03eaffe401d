/** The examples of the mesh and console guides. */
import { expect, test } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/numbered-mesh.md');
const UP = /skein\.mesh-up\.v1/;

test('the quick start broadcasts, asks, shows the status and stops the mesh', async () => {
  const project = scratchProject();
  const mesh = project.start(blockOf(page, { heading: 'Quick start', containing: 'mesh up' }));
  await mesh.waitFor(UP);
  // A busy machine may miss the 50 ms window, which is exit code 1; the remaining commands must still run.
  const { stdout } = await project.run(`set +e\n${blockOf(page, { heading: 'Quick start', containing: 'mesh down' }).text}`);
  expect(stdout).toMatch(/\d+ of 560 received it within 50 ms of the target time T/);
  expect(stdout).toMatch(/\d+ responses in /);
  expect(stdout).toContain('600 of 600 active');
  expect((await mesh.ended).code).toBe(0);
}, 120_000);

test('the documented agent module receives a broadcast, a question and a delegated task', async () => {
  const project = scratchProject({ files: page });
  const { code, stdout, stderr } = await project.run(blockOf(page, { file: 'main.ts' }));
  expect(code, stderr).toBe(0);
  expect(stdout).toBe(blockOf(page, { heading: 'Run your own code', language: 'text' }).text);
}, 120_000);

test('the documented module with prepare and commit makes all agents act at the target time', async () => {
  const project = scratchProject({ files: page });
  const run = async () => {
    const { code, stdout, stderr } = await project.run(blockOf(page, { file: 'switch.ts' }));
    expect(code, stderr).toBe(0);
    return stdout;
  };
  // On a busy machine the decision can arrive after T.
  await expect.poll(run, { timeout: 200_000 }).toBe(blockOf(page, { heading: 'Act at the target time', language: 'text' }).text);
}, 240_000);

test('a program and a human member each finish a job', async () => {
  const project = scratchProject();
  const heading = 'Run external programs';
  const mesh = project.start(blockOf(page, { heading, containing: 'mesh up' }));
  await mesh.waitFor(UP);
  const program = await project.run(blockOf(page, { heading, containing: 'delegate' }));
  expect(program.code, program.stdout + program.stderr).toBe(0);
  expect(program.stdout).toContain('looked up: orders on Tuesday');
  const person = await project.run(blockOf(page, { heading: 'Ask a person' }));
  expect(person.code, person.stdout + person.stderr).toBe(0);
  expect(person.stdout).toContain('job 2 answered');
  await mesh.stop();
}, 120_000);
