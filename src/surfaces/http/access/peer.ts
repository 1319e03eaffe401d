/**
 * Loads an optional peer dependency. If the package `name` is not installed, the error says that
 * `setting` needs it.
 */
import { SkeinError } from '../../../core/kernel/index.ts';

export async function loadPeer<T>(
  load: () => Promise<T>,
  setting: string,
  name: string,
): Promise<T> {
  try {
    return await load();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    throw new SkeinError(
      'missing-package',
      `${setting} needs a package that is not installed: npm install ${name}`,
    );
  }
}
