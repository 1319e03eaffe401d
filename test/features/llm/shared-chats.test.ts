import { fleet } from 'skein/fleet';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { opened } from '../fleet/running-fleets.ts';
import { modelServer } from './model-server.ts';
import { SDKS } from './sdks.ts';

describe.each(SDKS)('a chat of $name', (sdk) => {
  it.each([
    ['warns once of further users', ['ada', 'bo', 'cy', 'ada'], {}, 1],
    ['warns of a second user after a turn without one', [undefined, 'ada', 'bo'], {}, 1],
    ['does not count turns without a user', [undefined, undefined, 'ada', undefined, 'ada'], {}, 0],
    ['does not warn in a group', ['ada', 'bo'], { group: true }, 0],
    ['does not warn with forUser', ['ada', 'bo', 'ada'], { isForUser: true }, 0],
  ])('%s', async (_, users, { isForUser, ...options }, count) => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const support = sdk.chatAgent((await modelServer()).url, {}, options);
    const app = await opened(fleet({ name: 'shop', agents: [support] }));
    for (const user of users) {
      await (isForUser ? app.forUser(user) : app).call(support.contract, { chat: 'main', text: 'hello', ...(user && { user }) });
    }
    expect(warn.mock.calls.filter(([text]) => /second user.*forUser.*group: true/.test(text))).toHaveLength(count);
  });
});
