/** Reads the refusals of a running memory of 0.7.0, which have no `missingId`. */

export function inferMissingId(
  { reason, message }: { readonly reason: string; readonly message: string },
  requestedId: string,
): string | undefined {
  return reason === 'not-found' && message.includes(requestedId) ? requestedId : undefined;
}
