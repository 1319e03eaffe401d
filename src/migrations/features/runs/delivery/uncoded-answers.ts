/** Reads the answers of a live run of 0.7.0, whose failures have no `code`. */

export function inferErrorCode(detail: string): 'closed' | undefined {
  return detail.endsWith('is closed') ? 'closed' : undefined;
}
