import { fleet } from 'skein/fleet';
import { expect, it } from 'vitest';
import { bytesPerTurn } from '../../../../bench/chat/stored-bytes.ts';
import { opened } from '../running-fleets.ts';
import { modelServer } from './model-server.ts';
import { SDKS } from './sdks.ts';

it.each(SDKS)(
  'a turn at message 200 stores at most twice as much as one at message 20, with $name',
  async (sdk) => {
    const { url, requests } = await modelServer();
    const support = sdk.chatAgent(url, {});
    const app = await opened(fleet({ name: 'shop', agents: [support] }));
    const text = () => Array.from({ length: 8 }, () => crypto.randomUUID()).join(' ');
    const [early, late] = await bytesPerTurn(
      app.home,
      () => app.call(support.contract, { chat: 'a', text: text() }),
      [20, 200],
      20,
    );
    expect(requests.at(-1).messages).toHaveLength(420);
    // Storing the history in each turn would exceed the target.
    expect(JSON.stringify(requests[200].messages).length).toBeGreaterThan(2 * early);
    expect(late / early).toBeLessThanOrEqual(2);
  },
);
