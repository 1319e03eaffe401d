/** Tests whether the program that a check needs is installed, and provides installation hints. */
import { access, constants, stat } from 'node:fs/promises';
import { delimiter, isAbsolute, join } from 'node:path';

export interface Unavailable {
  readonly check: string;
  readonly cause: string;
  /** The command or instruction that fixes it. */
  readonly todo: string;
}

export const INSTALL: Readonly<Record<string, string>> = {
  npm: 'install Node.js 22.18 or later (npm comes with it): https://nodejs.org/en/download',
  pnpm: 'npm install --global pnpm',
  yarn: 'npm install --global yarn',
  bun: 'npm install --global bun',
  go: 'install Go: https://go.dev/doc/install',
  cargo: 'install Rust: https://rustup.rs',
  mvn: 'install Maven: https://maven.apache.org/install.html',
  cmake: 'install CMake 3.20 or later: https://cmake.org/download',
  gradle: 'install Gradle: https://gradle.org/install',
  make: 'install make with your system packages, for example: apt-get install make',
  just: 'install just: https://just.systems/man/en/packages.html',
  pytest:
    "install it in the project's virtual environment, for example: python3 -m venv .venv && .venv/bin/pip install pytest",
};

/** True when `name` is an executable file on this PATH. */
export async function onPath(name: string, path: string): Promise<boolean> {
  return (await findProgram(name, path)) !== null;
}

/** Returns the first executable file called `name` on this PATH, or null. */
export async function findProgram(name: string, path: string): Promise<string | null> {
  for (const directory of path.split(delimiter)) {
    if (!isAbsolute(directory)) continue;
    try {
      const file = join(directory, name);
      await access(file, constants.X_OK);
      if ((await stat(file)).isFile()) return file;
    } catch {
      // Try the next directory.
    }
  }
  return null;
}
