import { describe, expect, it } from 'vitest';
import { hasCluster, useCluster } from '../cluster/cluster.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, the cluster guide', () => {
  const servers = useCluster();

  it('runs the quick start on two nodes, and answers after the first has left', { timeout: 240_000 }, async () => {
    const { store, nats } = await servers.create();
    const env = { SKEIN_STORE: store, SKEIN_NATS: nats };
    const [, first, second, send] = blocksOf('docs/guides/cluster.md').filter(({ language }) => language === 'sh');
    const project = scratchProject({ files: [blockOf(blocksOf('docs/guides/fleets.md'), { file: 'fleet.ts' })] });
    const nodes = [first, second].map((block) => project.start(block, { env }));
    await Promise.all(nodes.map((node) => node.waitFor(/"started"/)));
    await nodes[0].stop();
    const { stdout, stderr } = await project.run(send, { env });
    expect(JSON.parse(stdout).result, stdout + stderr).toBe('Hello, Ada!');
    await nodes[1].stop();
  });
});
