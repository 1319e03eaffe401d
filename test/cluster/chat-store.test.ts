import { fleet } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { modelServer } from '../features/fleet/llm/model-server.ts';
import { SDKS } from '../features/fleet/llm/sdks.ts';
import { storedChatTests } from '../features/fleet/llm/stored-chats.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, chats on two nodes',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();
    storedChatTests(SDKS[0], async (definition) => {
      const cluster = await servers.create();
      const [node] = await Promise.all([cluster.open(definition), cluster.open(definition)]);
      await cluster.balanced(2);
      return node;
    });

    it("erase a remembered fact and its history at its user's request on every node, also on one that joins later", async () => {
      let extracted;
      const isExtraction = ({ messages }) => JSON.stringify(messages[0]).includes('lasting facts');
      const { url, requests } = await modelServer((body) => ({
        text: isExtraction(body) ? JSON.stringify(extracted) : 'OK',
      }));
      const support = SDKS[0].chatAgent(url, {}, { memory: true });
      const definition = fleet({ name: 'shop', agents: [support] });
      const cluster = await servers.create();
      const nodes = await Promise.all([cluster.open(definition), cluster.open(definition)]);
      await cluster.balanced(2);
      const memories = await Promise.all(nodes.map((node) => node.memory()));
      const findId = (word) => memories[0].engrams().find(({ text }) => text.includes(word)).id;
      /** Each turn is a new chat, so that they spread over the partitions. */
      const tell = async (user, answer, stored) => {
        extracted = { facts: [], ...answer };
        await nodes[0].call(support.contract, {
          user,
          chat: `chat-${requests.length}`,
          text: 'about my pills',
        });
        for (const memory of memories) {
          await expect
            .poll(
              () =>
                memory
                  .engrams()
                  .map(({ text }) => text)
                  .toSorted(),
              { timeout: 60_000, interval: 10 },
            )
            .toEqual(stored);
        }
      };
      const kept = ['Bob takes pills', 'Has a dog'];
      const drug = (value, since) => ({
        text: `Takes ${value}`,
        subject: 'medication',
        value,
        since,
      });
      await tell('bob', { facts: [{ text: kept[0] }] }, [kept[0]]);
      await tell('ann', { facts: [{ text: kept[1] }, drug('aspirin', '2020-01-01')] }, [
        ...kept,
        'Takes aspirin',
      ]);
      await tell('ann', { facts: [drug('warfarin', '2021-01-01')] }, [
        ...kept,
        'Takes aspirin',
        'Takes warfarin',
      ]);
      await tell('ann', { forget: [findId('warfarin'), findId('Bob')] }, kept);
      await nodes[1].close();
      memories[1] = await (await cluster.open(definition)).memory();
      await cluster.balanced(2);
      await tell('ann', {}, kept);
      expect(JSON.stringify(requests.slice(-2)).match(/Has a dog|aspirin|warfarin/g)).toEqual([
        'Has a dog',
        'Has a dog',
      ]);
    });
  },
);
