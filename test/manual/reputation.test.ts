import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openRuns } from '../../src/entry/index.ts';
import { blockOf, blocksOf, type Project, scratchProject } from './examples.ts';

const FILES = {
  'skein.yaml': `checks: ['! grep -l TODO *.txt']
agents:
  careful:
    command: echo done > {files}
    description: Slow and expensive
    capabilities: [docs, typescript]
    price: 0.40
  hasty:
    command: echo TODO > {files}
    capabilities: [docs]
    price: 0.05
`,
  'tasks.md': `- [ ] Write the introduction (claims: intro.txt) (agent: careful)
- [ ] Write the outlook (claims: outlook.txt) (agent: hasty)
`,
};

async function json(project: Project, command: string, code = 0) {
  const result = await project.run(command);
  expect(result.code, result.stdout + result.stderr).toBe(code);
  return JSON.parse(result.stdout);
}

describe('reputation', () => {
  it('counts each attempt of an agent once when runs are forked, dropped, restored or reverted, until a reputation reset', async ({
    annotate,
  }) => {
    await annotate('starts runs');
    const project = scratchProject({ git: true, files: { 'readme.txt': 'a\n' } });
    project.write(FILES);
    project.commit();
    await json(project, 'skein run tasks.md --agent careful --agent hasty', 1);
    const { agents } = await json(project, 'skein agents');
    expect(
      agents.map(({ name, reputation }) => [
        name,
        reputation.score.toFixed(2),
        reputation.parts.accuracy.toFixed(2),
      ]),
    ).toEqual([
      ['careful', '0.63', '0.67'],
      ['hasty', '0.37', '0.33'],
    ]);
    expect(agents[0]).toMatchObject({
      description: 'Slow and expensive',
      capabilities: ['docs', 'typescript'],
      attemptPrice: 400_000,
    });
    expect(agents[1].reputation).toMatchObject({
      attempts: 3,
      failures: 1,
      landed: 0,
      meanCost: 50_000,
    });

    const { entries } = await json(project, 'skein verify 1');
    await json(project, `skein fork 1 --at ${entries - 1}`);
    await json(project, 'skein land 1');
    expect((await json(project, 'skein agents')).agents).toEqual(agents);
    await project.run('skein runs drop 1 --force && skein runs drop 2 --force');
    expect(readdirSync(join(project.directory, '.skein/runs'))).toEqual([]);
    expect((await json(project, 'skein agents')).agents).toEqual(agents);
    expect((await json(project, 'skein backup "$HOME/b.tar"')).left).toEqual([]);
    rmSync(join(project.directory, '.skein'), { recursive: true });
    await json(project, 'skein restore "$HOME/b.tar"');
    expect((await json(project, 'skein agents')).agents).toEqual(agents);

    await project.run('git revert --no-edit HEAD');
    const reverted = await json(project, 'skein agents show careful');
    expect(reverted.reputation).toMatchObject({
      landed: 0,
      reverted: 1,
      successes: 0,
      failures: 1,
    });
    expect(reverted.reputation.score).toBeLessThan(0.5);

    await json(project, 'skein agents reset hasty');
    expect((await json(project, 'skein agents show hasty')).reputation).toMatchObject({
      attempts: 0,
      score: 0.5,
    });
    project.write({
      'skein.yaml': project.read('skein.yaml').replace('echo done', 'echo finished'),
    });
    expect(await json(project, 'skein agents show careful')).toMatchObject({
      otherAttempts: 1,
      reputation: { attempts: 0 },
    });
    expect((await json(project, 'skein agents reset nobody', 2)).what).toContain('nobody');
  }, 120_000);

  it('gives agents their reputation from other runs, and still verifies a run resumed with updated reputation', async ({
    annotate,
  }) => {
    await annotate('starts runs');
    const project = scratchProject({ git: true, files: { 'readme.txt': 'a\n' } });
    project.write(FILES);
    project.commit();
    const opened = await openRuns(project.directory);
    const standing = async (run: string) =>
      (await opened.value.read(run)).value.view.run.spec.agents[0].standing;
    const start =
      "skein run -m 'Write (claims: a.txt) (capabilities: docs)' --agent hasty --max-attempts 1";
    await json(project, start, 1);
    await json(project, start, 1);
    const once = {
      failures: 1000,
      capabilities: [{ name: 'docs', successes: 0, failures: 1000 }],
      meanCost: 50_000,
    };
    expect([await standing('1'), await standing('2')]).toMatchObject([undefined, once]);
    await json(project, 'skein resume 1', 1);
    expect(await standing('1')).toMatchObject(once);
    await json(project, 'skein verify 1');
    expect((await json(project, 'skein agents show hasty')).reputation).toMatchObject({
      attempts: 3,
      failures: 2,
    });
  }, 120_000);
});

describe('the guide to skills', () => {
  const KEY = 'ghp_a1B2c3D4e5F6g7H8i9J0k1L2m3N4o5P6q7R8';
  // The agent adds the header after a failure, or at once if a skill in its clone tells it to.
  const agent = `#!/bin/sh
if [ -e "$1" ] || grep -qs Copyright .agents/skills/*/SKILL.md; then echo '# Copyright Example'; fi > new
echo "token ${KEY}" >> new; mv new "$1"
`;
  const check = `#!/bin/sh
for file in *.txt; do grep -q Copyright $file || { echo "error: $file has no licence header"; exit 1; }; done
`;

  it('proposes a skill file after two runs needed the same retry, and with it a later run passes on its first attempt', async ({
    annotate,
  }) => {
    await annotate('starts runs');
    const project = scratchProject({
      git: true,
      files: {
        'agent.sh': agent,
        'check.sh': check,
        'a.txt': 'Copyright\n',
        'skein.yaml': "checks: ['./check.sh']\n",
      },
    });
    const run = async (file: string) => {
      const summary = await json(
        project,
        `skein run -m 'Write ${file}' --agent './agent.sh ${file}'`,
      );
      return summary.tasks[0].attempts.length;
    };
    expect(await run('b.txt')).toBe(2);
    expect((await json(project, 'skein skills')).skills).toEqual([]);
    await json(project, 'skein runs drop 1 --force');
    expect(await run('c.txt')).toBe(2);

    const [skill, ...others] = (await json(project, 'skein skills')).skills;
    expect([skill, ...others]).toMatchObject([{ state: 'proposed', tasks: 2, fixed: 2 }]);
    const { text } = await json(project, `skein skills show ${skill.name}`);
    expect(text).toMatch(
      /Write c\.txt[^]*\+# Copyright Example\n token \*\*\*[^]*Write b\.txt[^]*\+# Copyright Example/,
    );
    expect((await project.run(`grep -r ${KEY} .skein/skills`)).code).toBe(1);
    expect(existsSync(join(project.directory, '.agents'))).toBe(false);

    writeFileSync(skill.path, text.replace('name: ', 'name: other-'));
    expect((await json(project, `skein skills accept ${skill.name}`, 4)).what).toContain(
      'its name must stay',
    );
    writeFileSync(skill.path, `${text}\nEdited.\n`);
    const accepted = await project.run(
      blockOf(blocksOf('docs/reference/agents.md#turn-recurring-failures-into-skills'), {
        language: 'sh',
      }),
    );
    expect(accepted.code, accepted.stdout).toBe(0);
    expect(project.read(`.agents/skills/${skill.name}/SKILL.md`)).toBe(`${text}\nEdited.\n`);
    expect(await run('d.txt')).toBe(1);

    await json(project, `skein skills reject ${skill.name}`);
    expect((await json(project, 'skein skills')).skills).toMatchObject([{ state: 'rejected' }]);
  }, 120_000);
});
