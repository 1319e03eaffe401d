/**
 * Checks and agents use the environment of a real Poetry, uv, PDM or Pipenv, which is outside the
 * repository.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { environment, skein } from '../features/runs/process.ts';
import { git, repository } from '../features/runs/repositories.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { matrix } from '../seeds.ts';

// Only in CI: the packages come from the registry.
const hasManagers =
  process.env.CI !== undefined &&
  ['poetry', 'uv', 'pdm', 'pipenv'].every(
    (tool) => spawnSync('sh', ['-c', `command -v ${tool}`]).status === 0,
  );

const PYPROJECT = `[project]
name = "till"
version = "1.0"
description = "A till"
requires-python = ">=3.10"
[dependency-groups]
dev = ["pytest", "pytest-mock", "ruff"]
[build-system]
requires = ["flit_core"]
build-backend = "flit_core.buildapi"
`;
const PIPFILE =
  '[packages]\ntill = { path = ".", editable = true }\n[dev-packages]\npytest = "*"\npytest-mock = "*"\nruff = "*"\n';
const FILES = {
  '.gitignore': '__pycache__\n.pdm-python\n',
  'src/till/__init__.py': '"""A till."""\n\n\ndef total(prices):\n    return sum(prices)\n',
  'tests/test_till.py':
    'from till import total\n\n\ndef test_total(mocker):\n    assert total([2, 3]) == 5\n',
};
const MANAGERS = [
  { name: 'uv', install: 'uv sync', files: { 'pyproject.toml': `${PYPROJECT}[tool.uv]\n` } },
  {
    name: 'poetry',
    install: 'poetry install',
    files: { 'pyproject.toml': `${PYPROJECT}[tool.poetry]\n` },
  },
  {
    name: 'pdm',
    install: 'pdm install',
    files: { 'pyproject.toml': `${PYPROJECT}[tool.pdm]\ndistribution = true\n` },
  },
  {
    name: 'pipenv',
    install: 'pipenv install --dev',
    files: { 'pyproject.toml': PYPROJECT, Pipfile: PIPFILE },
  },
];

function project({ name, files }: (typeof MANAGERS)[number]) {
  const workflow = `on: push\njobs: { a: { steps: [{ run: ${name} run ruff check --select F src }] } }`;
  const top = repository(name, { ...FILES, ...files, '.github/workflows/ci.yml': workflow });
  const inherited = Object.entries(process.env).filter(([key]) =>
    /^(?:PIP_|SSL_|REQUESTS_|PYENV_)|_proxy$/i.test(key),
  );
  const env = {
    ...(Object.fromEntries(inherited) as Record<string, string>),
    ...environment(top),
    ...(name === 'uv'
      ? { UV_PROJECT_ENVIRONMENT: join(temporaryDirectory('elsewhere'), 'env') }
      : {}),
    PDM_VENV_IN_PROJECT: 'false',
    PDM_CHECK_UPDATE: 'false',
  };
  const sh = (line: string) =>
    execFileSync('sh', ['-c', line], { cwd: top, env, encoding: 'utf8', stdio: 'pipe' });
  return { top, env, sh };
}

describe.skipIf(!hasManagers)(
  'Python environments (needs poetry, uv, pdm, pipenv and their registry)',
  { timeout: 600_000 },
  () => {
    it('are replaced by the one that setup: creates in each checkout', async () => {
      const uv = MANAGERS[0]!;
      const { top, env, sh } = project({
        ...uv,
        files: { ...uv.files, 'skein.yaml': 'setup: uv sync\n' },
      });
      sh('uv sync && uv pip uninstall --python "$UV_PROJECT_ENVIRONMENT" pytest-mock');
      git(top, 'add', '-A');
      git(top, 'commit', '-qm', 'lock');
      const args = [
        'run',
        '-m',
        'Edit',
        '--agent',
        'sh:pytest -q && echo ok > seen.txt',
        '--max-attempts',
        '1',
      ];
      const { document, out } = await skein(top, args, env).ended;
      expect(document, out).toMatchObject({
        landed: 1,
        baseline: { verdicts: [{}, { status: 'green', passed: 1 }] },
      });
    });

    it.each(matrix(MANAGERS))(
      'of $name are used by checks and agents, with the code of their clone',
      async (manager) => {
        const { top, env, sh } = project(manager);
        const run = `${manager.name} run`;

        const before = await skein(top, ['plan', '-m', 'Edit'], env).ended;
        expect(before.code, before.out).toBe(4);
        expect(git(top, 'status', '--short', '--ignored'), before.out).toBe('');
        expect(before.document.next).toBe(manager.install);
        expect(readdirSync(dirname(top)).filter((name) => name === '.local')).toEqual([]);

        sh(manager.install);
        git(top, 'add', '-A');
        git(top, 'commit', '-qm', 'lock');
        expect(existsSync(join(top, '.venv'))).toBe(false);
        const python = sh(`${run} python -c 'import sys; print(sys.executable)'`).trim();
        // Checks and agents write no bytecode, so without this each of them would compile pytest
        // again.
        sh(`"${python}" -c 'import pytest'`);
        // The agent first breaks the code, and reports what its own tests say about that.
        const agent = `sh:if [ -z "$SKEIN_FAILURE" ]; then sed -i.old s/sum/max/ src/till/__init__.py; rm src/till/*.old
  pytest -q | grep -c '^FAILED' > seen.txt; ${run} pytest -q | grep -c '^FAILED' >> seen.txt; else git checkout src; fi; true`;
        const detected = await skein(
          top,
          ['run', '-m', 'Edit', '--agent', agent, '--max-attempts', '2'],
          env,
        ).ended;
        expect(detected.document, detected.out).toMatchObject({
          baseline: {
            verdicts: [
              { check: `${run} ruff check --select F src`, status: 'green' },
              { check: 'pytest', status: 'green', passed: 1 },
            ],
          },
          tasks: [{ attempts: [{ outcome: 'refused' }, { outcome: 'landed' }] }],
        });
        expect(git(top, 'show', 'skein/1:seen.txt')).toBe('1\n1');

        const breaks = [
          '--agent',
          'sh:echo "total = max" >> src/till/__init__.py',
          '--max-attempts',
          '1',
        ];
        const named = await skein(
          top,
          ['run', '-m', 'Edit', ...breaks, '--check', `${run} pytest`],
          env,
        ).ended;
        expect(named.document, named.out).toMatchObject({
          baseline: { verdicts: [{ status: 'green', passed: 1 }] },
          tasks: [
            { attempts: [{ violations: [{ rule: 'test-failed' }, { rule: 'green-turned-red' }] }] },
          ],
        });

        sh(`uv pip uninstall --python "${python}" pytest-mock`);
        const incomplete = await skein(top, ['run', '-m', 'Edit', ...breaks], env).ended;
        expect(incomplete.code).toBe(4);
        expect(incomplete.document).toMatchObject({
          what: expect.stringContaining('lacks pytest-mock'),
          next: manager.install,
        });
      },
    );
  },
);
