/**
 * A repository on a real Gitea as `skein watch` sees it: through a proxy that a test can use to
 * watch, fail or cut requests.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request as forward } from 'node:http';
import { buffer } from 'node:stream/consumers';
import type { Gitea } from './gitea.ts';

export interface Exchange {
  readonly method: string;
  readonly url: string;
  readonly body: string;
}

export async function watchedRepository(gitea: Gitea, name: string) {
  const [maintainer, bot, stranger] = [
    await gitea.user(`${name}-maintainer`),
    await gitea.user(`${name}-bot`),
    await gitea.user(`${name}-stranger`),
  ];
  const repository = await gitea.repository(maintainer, name, { writers: [bot], isEmpty: true });
  const hooks = {
    /** A status to answer with instead of Gitea. */
    refuse: (_request: IncomingMessage): number | null => null,
    /** Called once Gitea has carried out a request, and before the client hears of it. */
    after: async (_exchange: Exchange): Promise<void> => {},
  };
  const proxy = createServer((request, response) => {
    const status = hooks.refuse(request);
    if (status !== null) {
      return void response.writeHead(status).end('{"message":"refused by the test"}');
    }
    const { method = '', url = '', headers } = request;
    const relay = async () => {
      const body = await buffer(request);
      const sent = forward(gitea.url + url, { method, headers }).end(body);
      const [answer] = await once(sent, 'response');
      const answered = await buffer(answer);
      await hooks.after({ method, url, body: body.toString() });
      response.writeHead(answer.statusCode, answer.headers).end(answered);
    };
    relay().catch(() => response.destroy());
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const { port } = proxy.address();
  const pulls = (state = 'all') =>
    maintainer.api('GET', `${repository.path}/pulls?state=${state}&limit=50`);
  return {
    repository,
    maintainer,
    bot,
    stranger,
    hooks,
    port,
    remoteUrl: `http://127.0.0.1:${port}/${maintainer.name}/${name}.git`,
    pulls,
    pullOf: async (ticket: number) =>
      (await pulls()).find(({ body }) => body.includes(`Closes #${ticket}\n`)),
    /** What Skein has written on a ticket. */
    written: async (ticket: number) =>
      (await repository.comments(ticket))
        .filter(({ user }) => user.login === bot.name)
        .map(({ body }) => body),
    [Symbol.dispose]: () => proxy.close().closeAllConnections(),
  };
}
