import { describe } from 'vitest';
import { SDKS } from '../features/llm/sdks.ts';
import { storedChatTests } from '../features/llm/stored-chats.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, chats on two nodes', { timeout: 120_000 }, () => {
  const servers = useCluster();
  storedChatTests(SDKS[0], async (definition) => {
    const cluster = await servers.create();
    const [node] = await Promise.all([cluster.open(definition), cluster.open(definition)]);
    await cluster.balanced(2);
    return node;
  });
});
