// Fleets for tests: in this process, and under `skein up` in a scratch project.
import { cpSync } from 'node:fs';
import { expect, onTestFinished } from 'vitest';
import type {
  FleetDefinition,
  OpenFleetOptions,
  RunningFleet,
} from '../../../src/features/fleet/index.ts';
import { type Project, type Running, scratchProject } from '../../manual/examples.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

export function newHome(): string {
  return temporaryDirectory('fleet');
}

/** Closed when the test ends. */
export async function opened(
  definition: FleetDefinition,
  options: OpenFleetOptions = {},
): Promise<RunningFleet> {
  const app = await definition.open({ home: newHome(), ...options });
  onTestFinished(() => app.close());
  return app;
}

export function projectOfExample(name: string): Project {
  const project = scratchProject();
  cpSync(new URL(`../../../examples/${name}`, import.meta.url), project.directory, {
    recursive: true,
  });
  return project;
}

export async function up(project: Project, args = ''): Promise<Running> {
  const running = project.start(`exec skein up ${args}`);
  await running.waitFor(/"event":"started"/);
  return running;
}

/** The JSON document of a command that must end with this exit code. */
export async function documentOf(project: Project, command: string, exit = 0) {
  const { code, stdout, stderr } = await project.run(command);
  expect(code, stdout + stderr).toBe(exit);
  return JSON.parse(stdout);
}

export function jsonLines(text: string) {
  return text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
}
