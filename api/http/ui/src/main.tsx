import { render } from "preact";
import { App } from "./app";
import { ignoreRepeats } from "./core/repeats";
import { startSession } from "./core/session";
import { listenForShortcuts } from "./shortcuts";

startSession();
ignoreRepeats();
listenForShortcuts();
render(<App />, document.getElementById("app") as HTMLElement);
