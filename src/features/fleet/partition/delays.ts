/** Tracks for how long the messages of one node have been unable to reach each partition. */

export class PartitionDelays {
  /** By the sender that is delayed, such as a request or a stream of transfers. */
  readonly #delays = new Map<object, { readonly partition: number; readonly since: number }>();

  /** Does nothing if the sender is already delayed. */
  begin(sender: object, partition: number): void {
    if (!this.#delays.has(sender)) {
      this.#delays.set(sender, { partition, since: performance.now() });
    }
  }

  end(sender: object): void {
    this.#delays.delete(sender);
  }

  /** The longest delay of each partition that has one, in milliseconds. */
  longest(): Map<number, number> {
    const now = performance.now();
    const longest = new Map<number, number>();
    for (const { partition, since } of this.#delays.values()) {
      longest.set(partition, Math.max(longest.get(partition) ?? 0, now - since));
    }
    return longest;
  }
}
