import { render } from "preact";
import { App } from "./app";
import "./style.css";
import "./manage.css";

render(<App />, document.body);
