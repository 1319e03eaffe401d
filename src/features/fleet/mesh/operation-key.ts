/**
 * The key under which members know an operation. It imports nothing, because a browser loads it
 * too.
 */

/**
 * A handler's operation has the id of its message in its own. If it has a work id too, that part is
 * left out.
 */
export function operationKey(id: string): string {
  return id.replace(/^skein-handler\/[^/]+\/[^/]+\/\d+\/(?=skein-work\/)/, '');
}
