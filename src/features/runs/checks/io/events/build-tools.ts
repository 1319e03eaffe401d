/**
 * Makes Cargo, Maven and Gradle continue after a test binary or a module has failed. They report no
 * events.
 */
import type { InstallHook } from './protocol.ts';
import { shimPrograms } from './shims.ts';

/**
 * The wrappers `mvnw` and `gradlew` are not on PATH, but read these variables. Maven does from
 * version 3.9.
 */
const VARIABLES = `export MAVEN_ARGS="$MAVEN_ARGS --fail-at-end" GRADLE_OPTS="$GRADLE_OPTS -Dorg.gradle.continue=true"; `;

/** Cargo takes the option only once, and only after its subcommand. */
const SCRIPT = `case "\${0##*/} $* " in
mvn*) set -- --fail-at-end "$@" ;;
*' --no-fail-fast '*) ;;
*)
  skein_command=
  for skein_word; do
    shift
    set -- "$@" "$skein_word"
    case $skein_command$skein_word in [+-]*) continue ;; test | t) set -- "$@" --no-fail-fast ;; esac
    skein_command=seen
  done
esac`;

export const installBuildToolHook: InstallHook = async (directory, _events, runsAll) =>
  runsAll ? VARIABLES + (await shimPrograms(directory, ['cargo', 'mvn'], SCRIPT)) : ':';
