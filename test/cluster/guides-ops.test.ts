/** Follows the guides to topics, clusters and their operation against real servers. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, onTestFinished, test } from 'vitest';
import { blockOf, blocksOf, scratchProject } from '../manual/examples.ts';
import { followGuide } from '../manual/guide.ts';
import { freePort, hasNats, NatsServer } from '../runtime/nats/server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasNats)('with NATS', () => {
  test('the topics guide works as written', { timeout: 300_000 }, async () => {
    const server = await NatsServer.configured('');
    onTestFinished(() => server.stop());
    const project = scratchProject();
    const clients = fileURLToPath(new URL('../../node_modules/@nats-io', import.meta.url));
    symlinkSync(clients, join(project.directory, '../node_modules/@nats-io'));
    await followGuide('docs/guides/topics.md', project, {
      replace: { 'localhost:4222': `127.0.0.1:${server.port}` },
    });
  });
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS', () => {
  const servers = useCluster({ ownServers: true });

  test('the cluster guide works as written', { timeout: 400_000 }, async () => {
    const { store } = await servers.create();
    await followGuide('docs/guides/cluster.md', scratchProject(), {
      replace: { 'postgres://skein:password@db.internal/skein': store },
    });
  });

  test('the operations guide works as written', { timeout: 400_000 }, async () => {
    const { store, nats } = await servers.create();
    const project = scratchProject({
      files: [blockOf(blocksOf('docs/guides/cluster.md'), { file: 'fleet.ts' })],
      env: { SKEIN_STORE: store, SKEIN_NATS: nats },
    });
    const a = project.start('SKEIN_NODE=a exec skein up fleet.ts');
    await a.waitFor(/"started"/);
    const b = project.start('SKEIN_NODE=b exec skein up fleet.ts --home b');
    await until(() => b.output().stdout.split('"acquired"').length > 6);
    const port = await freePort();
    await followGuide('docs/guides/operations.md', project, {
      replace: {
        'postgres://skein:password@db.internal/restored': servers.postgres.urlOf('restored'),
        ':9464': `:${port}`,
        'listen 9464': `listen ${port}`,
      },
      async before({ text }) {
        if (text.includes('--listen')) await a.stop();
        if (text.includes('pg_restore')) await b.stop();
      },
    });
  });
});
