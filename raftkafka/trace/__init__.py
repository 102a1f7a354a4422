"""A cluster as a picture in time, a simulated one and a real one alike: what its nodes say, send and hold, and the page that shows it."""
