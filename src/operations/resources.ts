/**
 * A keyed cache of lazily created resources, such as connections, that the requests of one server
 * share.
 */

export class Resources {
  readonly #all = new Map<string, Promise<unknown>>();

  /** Creates the value on first use, and again after a failure. */
  get<T>(key: string, create: () => T | Promise<T>): Promise<T> {
    const known = this.find<T>(key);
    if (known !== undefined) return known;
    const created = Promise.resolve().then(create);
    this.#all.set(key, created);
    created.catch(() => this.#all.delete(key));
    return created;
  }

  find<T>(key: string): Promise<T> | undefined {
    return this.#all.get(key) as Promise<T> | undefined;
  }

  /** Calls the `close` method of each value that has one. */
  async close(): Promise<void> {
    await Promise.allSettled(
      [...this.#all.values()].map(async (value) =>
        ((await value) as { close?(): unknown } | null)?.close?.(),
      ),
    );
  }
}
