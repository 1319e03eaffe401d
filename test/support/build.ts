/**
 * Vitest's global set-up. The processes that tests start run from `dist/`, so it must match the
 * source.
 */
import { execFileSync } from 'node:child_process';

const buildIfStale = () =>
  void execFileSync(process.execPath, ['tools/build.ts'], { stdio: 'inherit' });

export default function setUp(project) {
  buildIfStale();
  project.onTestsRerun(buildIfStale);
}
