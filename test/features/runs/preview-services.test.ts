// A preview of an application whose CI declares PostgreSQL and applies its migrations.
import { describe, it } from 'vitest';
import { hasPostgres } from '../../runtime/postgres/server.ts';
import { canBeNobody, canConfine } from '../../runtime/supervisor/confined-machine.ts';
import { previewProject, visit } from './preview-project.ts';

const files = {
  '.github/workflows/ci.yml': `
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    services:
      postgres: { image: postgres, env: { POSTGRES_PASSWORD: postgres }, ports: ['5432:5432'] }
    env:
      DATABASE_URL: postgres://postgres:postgres@localhost:5432/postgres
    steps:
      - run: sh migrate.sh
      - run: npm test
`,
  'package.json': JSON.stringify({
    type: 'module',
    scripts: { start: 'node server.js', test: 'node --test' },
  }),
  'a.test.js': "import test from 'node:test';\ntest('passes', () => {});\n",
  'migrate.sh':
    'for file in migrations/*.sql; do psql "$DATABASE_URL" -q -v ON_ERROR_STOP=1 -f "$file" || exit; done\n' +
    'case $SKEIN_RUN in preview-*) [ ! -e fails-in-preview ] || psql "$DATABASE_URL" -c "not sql";; esac\n',
  'migrations/1.sql': 'create table visits (id serial);\n',
  'server.js': `
import { execFileSync } from 'node:child_process';
import { createServer } from 'node:http';
const query = () => execFileSync('psql', [process.env.DATABASE_URL, '-qAtc', 'insert into visits default values returning *']);
createServer((_, response) => response.end(query())).listen(process.env.PORT, process.env.HOST);
`,
  'agent.sh': `case $1 in
  *lock*) echo "#" >yarn.lock; touch fails-in-preview;;
  *) echo "alter table visits add page text default 'home';" >migrations/2.sql;;
esac
`,
};

describe.skipIf(!hasPostgres)('with PostgreSQL, a preview', { timeout: 600_000 }, () => {
  it.concurrent.for([
    { where: 'in the sandbox', isPossible: canConfine, flags: [] },
    { where: 'as an ordinary user', isPossible: canBeNobody, flags: [], asNobody: true },
    { where: 'without a sandbox', isPossible: true, flags: ['--no-sandbox'] },
  ])(
    'has its own migrated database $where',
    async ({ isPossible, flags, asNobody }, { expect, skip }) => {
      skip(!isPossible);
      // CI's steps run only in the sandbox.
      const isUnconfined = flags.length > 0;
      const settings = isUnconfined
        ? { 'skein.yaml': 'preview: sh migrate.sh && npm start\n' }
        : {};
      const project = previewProject({ files: { ...files, ...settings }, asNobody });
      await project.run(...flags);
      const [first, second] = await Promise.all([project.serve('title'), project.serve('title')]);
      expect((await visit(first.url)).body, first.output.err).toBe('1|home\n');
      expect((await visit(first.url)).body).toBe('2|home\n');
      expect((await visit(second.url)).body).toBe('1|home\n');
      expect(first.output.err.includes("CI's migrations are not run")).toBe(isUnconfined);

      first.child.kill('SIGKILL');
      second.child.kill('SIGINT');
      expect((await second.ended).code).toBe(0);
      await expect.poll(project.processes).toEqual([]);

      const broken = await project.skein('open', 'lock', '--serve');
      expect(broken.code).toBe(1);
      expect(broken.err).toMatch(
        isUnconfined ? /syntax error/ : /the earlier step failed: sh migrate\.sh[^]*syntax error/,
      );
    },
  );
});
