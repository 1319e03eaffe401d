/** Lets a server that stops answer the requests that it has accepted. */
import type { ServerResponse } from 'node:http';

const ANSWER_MS_MAX = 3_000;

export class OpenResponses {
  readonly #open = new Set<ServerResponse>();

  add(response: ServerResponse): void {
    this.#open.add(response);
    response.once('close', () => this.#open.delete(response));
  }

  /**
   * Resolves once they are sent, or after `ANSWER_MS_MAX`. Streams are not awaited, because their
   * clients reconnect.
   */
  async finish(): Promise<void> {
    const awaited = [...this.#open].filter(
      ({ headersSent, writableEnded }) => !headersSent || writableEnded,
    );
    for (const response of awaited) response.shouldKeepAlive = false;

    const limit = Promise.withResolvers<void>();
    const timer = setTimeout(limit.resolve, ANSWER_MS_MAX);
    const sent = awaited.map(
      (response) => new Promise((resolve) => response.once('close', resolve)),
    );
    await Promise.race([Promise.all(sent), limit.promise]);
    clearTimeout(timer);
  }
}
