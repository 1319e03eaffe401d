#!/usr/bin/env node
// The entry point of `skein`. It checks the Node version and the platform, then loads the CLI. An
// old Node must be able to parse it, so it has no static imports and no recent syntax.
const nodeVersion = process.versions.node.split('.').map(Number);
if (nodeVersion[0]! < 22 || (nodeVersion[0] === 22 && nodeVersion[1]! < 18)) {
  process.stderr.write(
    'skein needs Node 22.18 or newer and found ' +
      process.versions.node +
      '. Install it from https://nodejs.org\n',
  );
  process.exitCode = 4;
} else if (process.platform === 'win32') {
  process.stderr.write(
    'skein runs on Linux and macOS; on Windows run it inside WSL2: https://learn.microsoft.com/windows/wsl\n',
  );
  process.exitCode = 4;
} else {
  // Suppresses two experimental-feature warnings that would interrupt the output: SQLite on Node
  // 22, and on Node 24 the type stripping that serves the console from source. Other warnings are
  // still shown.
  const warn = process.emitWarning.bind(process) as (...args: unknown[]) => void;
  process.emitWarning = (...args: unknown[]): void => {
    if (!/^(SQLite|stripTypeScriptTypes) is an experimental feature/.test(String(args[0]))) {
      warn(...args);
    }
  };
  import('node:module')
    .then((module) => {
      module.enableCompileCache();
      return import('./process.ts');
    })
    .then((surface) => surface.start())
    .catch((error: Error) => {
      process.stderr.write(
        'skein: internal error, please report it: ' + (error.stack || error.message) + '\n',
      );
      process.exitCode = 1;
    });
}
