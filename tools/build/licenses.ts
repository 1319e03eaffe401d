/** The packages that a bundle contains, and their licenses. `files` are the bundle's inputs. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');

export function packageFolders(files: readonly string[]): string[] {
  return [
    ...new Set(
      files.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []),
    ),
  ].toSorted();
}

export function collectLicenses(files: readonly string[]): string {
  return packageFolders(files)
    .map((folder) => {
      const read = (file: string): string => readFileSync(resolve(ROOT, folder, file), 'utf8');
      const { name, version } = JSON.parse(read('package.json')) as {
        name: string;
        version: string;
      };
      const license = readdirSync(resolve(ROOT, folder)).find((file) => /^licen[sc]e/i.test(file));
      if (license === undefined) {
        throw new Error(`Skein bundles ${name}, which has no license file`);
      }
      return `== ${name}@${version}\n\n${read(license)}`;
    })
    .join('\n');
}
