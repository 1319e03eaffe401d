/** Stored data and the public API call an actor's name `room`. These functions translate it. */

/** `T` as it is stored, or as users see it. */
export type WithRoom<T> = T extends unknown ? Omit<T, 'actor'> & { readonly room: string } : never;

export function withRoom<T extends { readonly actor: string }>(value: T): WithRoom<T> {
  // A user's activity may have a `room` of its own, which must not replace the actor's name.
  const { actor, room: _, ...fields }: T & { readonly room?: unknown } = value;
  return { room: actor, ...fields } as WithRoom<T>;
}

export function withActor<T extends { readonly actor: string }>(value: WithRoom<T>): T {
  const { room, ...fields } = value;
  return { actor: room, ...fields } as unknown as T;
}
