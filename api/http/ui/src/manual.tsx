// The page loads nothing from elsewhere, so it links to the guides in the binary, and says where the rest is.
import { copyButton, show } from "./parts/overlay";
import { code } from "./parts/values";

const INSTALLED = "file:///usr/share/doc/roost/html/index.html";

/** The titles of `GUIDES` in `api/http/src/dashboard/assets.rs`. */
const GUIDES = {
  dashboard: "The dashboard",
  devices: "Devices",
  "device-certificates": "Device certificates",
  "plain-mqtt": "Plain MQTT",
  alarms: "Alarms",
};

export const showManual = (): void =>
  show(
    "Manual",
    <>
      <ul>
        {Object.entries(GUIDES).map(([name, title]) => (
          <li key={name}>
            <a href={`/ui/guides/${name}.md`} target="_blank" rel="noopener">
              {title}
            </a>
          </li>
        ))}
      </ul>
      <p>
        The whole manual is in the folder {code("docs")} of the sources. On a machine that has Roost's package, open
        this address:
      </p>
      <div class="secret">
        <strong class="grow">Searchable site</strong>
        {copyButton("Copy", () => INSTALLED)}
        <pre>{INSTALLED}</pre>
      </div>
    </>,
  );
