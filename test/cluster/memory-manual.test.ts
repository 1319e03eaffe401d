/** The examples of docs/reference/memory-sync.md, as a reader runs them. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { blockOf, blocksOf, scratchProject } from '../manual/examples.ts';
import { hasNats, NatsServer } from '../runtime/nats/server.ts';
import { hasRedis, startRedis } from '../runtime/redis/server.ts';

const page = blocksOf('docs/reference/memory-sync.md');

async function output(file, variable, server) {
  onTestFinished(() => server.stop());
  const project = scratchProject({ files: { [file]: blockOf(page, { file }).text } });
  const { code, stdout, stderr } = await project.run(`${variable}=${server.url} node ${file}`);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

describe.skipIf(!hasNats)('with NATS, the example live.ts', { timeout: 120_000 }, () => {
  it('recalls on one replica what the other has learned', async () => {
    expect(await output('live.ts', 'NATS_URL', await NatsServer.start())).toBe(
      'refunds take five days\n',
    );
  });
});

describe.skipIf(!hasRedis)('with Redis, the example relay.ts', { timeout: 120_000 }, () => {
  it('recalls what a closed replica has learned', async () => {
    expect(await output('relay.ts', 'REDIS_URL', await startRedis())).toBe(
      'the build needs node 24\n',
    );
  });
});
