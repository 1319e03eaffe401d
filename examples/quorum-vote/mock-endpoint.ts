// A scripted OpenAI-compatible endpoint on loopback, so that the example needs no API key. It
// replies by the reviewer's role.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

/** The operations reviewer is missing: its model never replies. */
const SCRIPT = [
  { role: 'product', afterMs: 100, content: 'approve\nCustomers stay logged in longer.' },
  { role: 'security', afterMs: 200, content: 'reject\nA stolen token would be valid for a year.' },
  { role: 'privacy', afterMs: 300, content: 'reject\nShared computers would stay logged in.' },
  {
    role: 'compliance',
    afterMs: 400,
    content: 'reject\nAccess has to be reviewed more often than that.',
  },
];

/**
 * It replies once all `reviewers` have asked, so that the order of the votes does not depend on the
 * machine.
 */
export async function startMockEndpoint(reviewers: number): Promise<string> {
  const allAsked = Promise.withResolvers<void>();
  let requests = 0;
  const server = createServer((request, response) => {
    void text(request).then(async (body) => {
      if (++requests === reviewers) allAsked.resolve();
      await allAsked.promise;

      const reply = SCRIPT.find(({ role }) => body.includes(`You are the ${role} reviewer`));
      if (reply === undefined) return;
      const choices = [
        { index: 0, message: { role: 'assistant', content: reply.content }, finish_reason: 'stop' },
      ];
      const completion = JSON.stringify({
        choices,
        usage: { prompt_tokens: 60, completion_tokens: 12 },
      });
      setTimeout(
        () => response.setHeader('content-type', 'application/json').end(completion),
        reply.afterMs,
      );
    });
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1`;
}
