/**
 * Skein's optional peer dependencies. It installs beside any version of them, so their versions are
 * checked here instead.
 */
import { readFileSync } from 'node:fs';
import { installedVersion } from '../../features/runs/agents/io/model/model-config.ts';
import { compareRelease } from '../../platform/release.ts';

/** This one is too large to be a development dependency, which the others are. */
const TESTED_ELSEWHERE = { '@huggingface/transformers': '4.3.2' };

/**
 * The installed and the tested version of a package, or null if they are of the same release line.
 */
export function untestedVersion(
  name: string,
  project: string,
): { name: string; found: string; tested: string } | null {
  const manifest = JSON.parse(
    readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'),
  ) as {
    devDependencies?: Record<string, string>;
  };
  const versions: Record<string, string> = { ...TESTED_ELSEWHERE, ...manifest.devDependencies };
  const found = installedVersion(name, project);
  const tested = versions[name];
  return found === null || tested === undefined || compareRelease(found, tested) === 0
    ? null
    : { name, found, tested };
}
