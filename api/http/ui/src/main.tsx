import { render } from "preact";
import { App } from "./app";
import { startSession } from "./core/session";
import { listenForShortcuts } from "./shortcuts";

startSession();
listenForShortcuts();
render(<App />, document.getElementById("app") as HTMLElement);
