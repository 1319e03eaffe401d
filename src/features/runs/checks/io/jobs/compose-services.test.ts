/** Which private services come from Compose files. Nothing is run. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { detectChecks } from '../detection/detect.ts';
import { agentJob } from '../services/agent-job.ts';
import { omissionLines } from './accounts.ts';

const bin = temporaryDirectory('compose');
for (const name of ['postgres', 'npm']) {
  writeFileSync(join(bin, name), '#!/bin/sh\necho "server 99.1"\n', { mode: 0o755 });
}

function detect(given, config = {}) {
  const files = { 'package.json': JSON.stringify({ scripts: { test: 'node --test' } }), ...given };
  const readFile = async (path, decode = String) => {
    if (Buffer.isBuffer(files[path])) return decode(files[path], path);
    return typeof files[path] === 'object' ? stringify(files[path]) : (files[path] ?? null);
  };
  return detectChecks(bin, { treeFiles: Object.keys(files), readFile }, config, bin);
}

const db = { image: 'postgres:99', ports: ['5433:5432'], environment: { POSTGRES_USER: 'shop' } };
const SHOP = { name: 'db', kind: 'postgres', port: 5433, user: 'shop' };
const services = { db, mail: { image: 'mailpit' }, app: { build: '.', depends_on: ['db'] } };
const ci = (...scripts) => ({
  '.github/workflows/ci.yml': {
    on: 'push',
    jobs: { ci: { steps: scripts.map((run) => ({ run })) } },
  },
});

describe("a job's docker compose up", () => {
  it.each([
    ['docker compose up -d db'],
    ['docker-compose -p shop -f compose.yml up --wait --wait-timeout 60 db mail\nsleep 5'],
    ['docker compose pull\ndocker compose up --detach db'],
  ])('becomes its services: %s', async (script) => {
    const { checks } = await detect({
      'compose.yml': { services },
      ...ci(script, 'npm test', 'docker compose down -v'),
    });
    expect(checks).toMatchObject([{ command: 'npm test', job: { services: [SHOP] } }]);
  });

  it('keeps the other commands of its step', async () => {
    const { checks } = await detect({
      'compose.yml': { services },
      ...ci('docker compose up -d db\nnpm test'),
    });
    expect(checks).toMatchObject([{ command: ':\nnpm test', job: { services: [SHOP] } }]);
  });

  it.each(['up -d', 'up -d app', 'up -d mail', 'up db', '-f missing.yml up -d db', 'run app test'])(
    'needs Docker with %s',
    async (words) => {
      const { jobs } = await detect({
        'compose.yml': { services },
        ...ci(`docker compose ${words}`, 'npm test'),
      });
      expect(omissionLines(jobs).join()).toContain('needs Docker');
    },
  );
});

describe('the servers for development', () => {
  it.each([
    ['a mapping', { 'compose.yml': { services } }],
    [
      'an override file and .env',
      {
        'docker-compose.yml': {
          services: { db: { image: 'postgres:99', environment: ['POSTGRES_USER=${NAME?unset}'] } },
        },
        'docker-compose.override.yml': {
          services: { db: { ports: ['127.0.0.1:${PORT:-5433}:5432'] } },
        },
        '.env': '# local\r\nNAME="shop"\r\n',
      },
    ],
    [
      'env_file and the long syntax',
      {
        'compose.yaml': {
          services: {
            db: {
              image: 'postgres:99',
              env_file: '.env',
              ports: [{ target: 5432, published: '5433' }],
            },
          },
        },
        '.env.example': 'POSTGRES_USER=shop',
      },
    ],
    [
      'the file for development',
      {
        'compose.yml': { services: { db: { ...db, ports: [1] } } },
        'docker/compose.dev.yml': { services },
      },
    ],
  ])('are read from %s', async (_, files) => {
    const { composeServices, checks } = await detect(files);
    expect(composeServices).toMatchObject([SHOP]);
    expect(checks[0].job.services).toEqual(composeServices);
    expect(checks[0].job.env).not.toHaveProperty('DATABASE_URL');
  });

  it.each([
    [
      'without a published port',
      { 'compose.yml': { services: { db: { image: 'postgres' } } } },
      {},
    ],
    ['with a profile', { 'compose.yml': { services: { db: { ...db, profiles: ['extra'] } } } }, {}],
    ['in an example', { 'examples/shop/compose.yml': { services } }, {}],
    ['in an invalid file', { 'compose.yml': 'services: [' }, {}],
    [
      'if services: is empty',
      { 'compose.yml': { services } },
      { access: { services: [], privateServices: [] } },
    ],
  ])('are left out %s', async (_, files, config) => {
    expect((await detect(files, config)).composeServices).toEqual([]);
  });

  it('are named if their program is missing', async () => {
    const { notes } = await detect({
      'compose.yml': { services: { cache: { image: 'redis', ports: [6379] } } },
    });
    expect(notes.join()).toContain("without compose.yml's Redis");
  });

  it("reach an agent, and no step of CI's", async () => {
    const { checks, composeServices } = await detect({
      'compose.yml': { services },
      ...ci('npm test'),
    });
    expect(checks[0].job.services).toEqual([]);
    const project = { checks, access: { services: [], composeServices } };
    const urlWith = (DATABASE_URL) => agentJob(project, { DATABASE_URL }).env.DATABASE_URL;
    expect(urlWith('postgresql+psycopg://shop@localhost:5433/shop')).toBe(
      'postgresql+psycopg://shop@localhost:{port:db}/shop',
    );
    expect(urlWith('postgresql://staging.example.test/shop')).toContain('@127.0.0.1:{port:db}/');
  });
});

describe('a file that is not UTF-8', () => {
  const latin1 = Buffer.from('# a\n# Größe\n', 'latin1');
  const files = { 'compose.yml': { services }, ...ci('docker compose up -d db', 'npm test') };

  it.each(['.github/workflows/ci.yml', 'compose.yml', '.env'])(
    'is named with its line: %s',
    async (file) => {
      expect(JSON.stringify(await detect({ ...files, [file]: latin1 }))).toContain(
        `line 2 of ${file} is not valid UTF-8`,
      );
    },
  );
});
