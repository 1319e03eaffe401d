/**
 * Runs code when Python starts, through a `sitecustomize` module, which Python imports after the
 * `.pth` files.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/**
 * Also valid Python 2. The module hides Skein's other hooks and the user's own module, so it runs
 * the next one on the path.
 */
const LOADER = `
import os, sys
here = os.path.dirname(FILE)
sys.path[:] = [entry for entry in sys.path if entry != here]
try:
    exec(compile(CODE, "<skein>", "exec"), {"HERE": here, "__name__": "skein"})
except (SyntaxError, ImportError):
    pass  # this Python cannot run the code
finally:
    this = sys.modules.pop("sitecustomize")
    try:
        import sitecustomize
    except ImportError:
        pass
    finally:
        sys.modules.setdefault("sitecustomize", this)
`;

/** The caller puts `directory` first on PYTHONPATH. The code knows it as `HERE`. */
export function writeSitecustomize(directory: string, code: string): Promise<void> {
  // Code without a file does not count towards the project's coverage.
  const statement = `exec(${JSON.stringify(LOADER)}, {"FILE": __file__, "CODE": ${JSON.stringify(code)}})`;
  return writeFile(
    join(directory, 'sitecustomize.py'),
    `# coding: utf-8\n${statement}  # pragma: no cover\n`,
    { flag: 'wx' },
  );
}
