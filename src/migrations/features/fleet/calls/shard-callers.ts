/**
 * Up to 0.7.0, embedded fleets called each other through shards, whose requests named the end user
 * at the end of `caller`.
 */

export const USER_MARK = '#user=';

export function userOfCaller(caller: string | null): string | undefined {
  try {
    const user: unknown = JSON.parse(
      Buffer.from(caller!.split(USER_MARK)[1]!, 'base64url').toString(),
    );
    return typeof user === 'string' && user !== '' ? user : undefined;
  } catch {
    return undefined; // the caller has no user
  }
}
